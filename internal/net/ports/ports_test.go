package ports

import (
	"net"
	"slices"
	"strconv"
	"testing"
)

func TestFree(t *testing.T) {
	release, held, err := Hold("127.0.0.1", 20)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	free, err := Free("127.0.0.1", 20)
	if err != nil {
		t.Fatal(err)
	}
	system := ephemeralRange()
	all := append(held, free...)
	slices.Sort(all)
	if len(slices.Compact(slices.Clone(all))) != 40 {
		t.Errorf("ports %v, want 40", all)
	}
	for _, port := range all {
		if port >= system.first && port <= system.last || port < 10000 {
			t.Errorf("port %d may be taken by anybody's connection (%+v)", port, system)
		}
	}
	for _, port := range free {
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			t.Error(err)
			continue
		}
		_ = l.Close()
	}
	if _, err := Free("192.0.2.1", 1); err == nil {
		t.Error("an address of another host has free ports")
	}
}

func TestBlock(t *testing.T) {
	first := Block("127.0.0.1", 50)
	if first < 10000 {
		t.Fatalf("first port %d, want 10000 or more", first)
	}
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(first+49)))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if allFree("127.0.0.1", span{first, first + 49}) {
		t.Error("a range whose last port is in use counts as free")
	}
	if got := Block("127.0.0.1", 40000); got != 0 {
		t.Errorf("40000 ports from %d, want none", got)
	}
}

func TestSpans(t *testing.T) {
	for taken, want := range map[span][]span{
		{32768, 60999}: {{10000, 29999}, {60999 + 1, 65535}},
		{32768, 65535}: {{10000, 29999}},
		{1024, 65535}:  nil,
		{15000, 20000}: {{10000, 14999}, {20001, 29999}, {32768, 65535}},
		{500, 1000}:    open,
	} {
		got := without(open, taken)
		if !slices.Equal(got, want) {
			t.Errorf("without %v: %v, want %v", taken, got, want)
		}
		for range 1000 {
			port := pick(got)
			if len(got) == 0 {
				if port != 0 {
					t.Fatalf("port %d of none", port)
				}
				continue
			}
			if !slices.ContainsFunc(got, func(s span) bool { return s.first <= port && port <= s.last }) {
				t.Fatalf("port %d isn't in %v", port, got)
			}
		}
	}
}
