package linkmon

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/topology"
)

// Expired and corrupt files are ignored. Of two concurrent jobs, the first to cache its costs wins.
func TestCostsFile(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	path := costsPath(dir, "here")
	if _, ok := loadCosts(dir, "here", now); ok {
		t.Error("loaded costs from an empty cache")
	}
	a, b := newCostsFile(dir, "here", false), newCostsFile(dir, "here", false)
	if got := a.store("here", topology.Gigabit(), now); !reflect.DeepEqual(got, topology.Gigabit()) {
		t.Errorf("stored %+v", got)
	}
	if got := b.store("here", topology.Loopback(), now); !reflect.DeepEqual(got, topology.Gigabit()) {
		t.Errorf("the later job has %+v, want what the earlier one stored", got)
	}
	for when, want := range map[time.Duration]bool{0: true, 6 * 24 * time.Hour: true, 8 * 24 * time.Hour: false, -2 * time.Hour: false} {
		if _, ok := loadCosts(dir, "here", now.Add(when)); ok != want {
			t.Errorf("after %v: %v, want %v", when, ok, want)
		}
	}
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"", "{}", string(good[:len(good)/2]), strings.Replace(string(good), "here", "there", 1), strings.Replace(string(good), `"GBps": `, `"GBps": -`, 1)} {
		if err := os.WriteFile(path, []byte(bad), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, ok := loadCosts(dir, "here", now); ok {
			t.Errorf("%q was accepted", bad)
		}
		k := newCostsFile(dir, "here", false)
		if got := k.store("here", topology.Loopback(), now); !reflect.DeepEqual(got, topology.Loopback()) {
			t.Errorf("stored %+v", got)
		}
		if got, ok := loadCosts(dir, "here", now); !ok || !reflect.DeepEqual(got, topology.Loopback()) {
			t.Errorf("%q was not replaced", bad)
		}
	}
}

// A host's number depends on which ranks survive, but the costs of its links stay the same.
func TestLinksFollowHosts(t *testing.T) {
	members := func(hosts ...string) (all []rendezvous.Member) {
		for _, h := range hosts {
			all = append(all, rendezvous.Member{Host: h})
		}
		return all
	}
	before, after := members("c", "a", "b", "a"), members("a", "b", "c", "a")
	name, order := hostsOf(topology.World{Hosts: []int{0, 1, 2, 1}}, before)
	later, turned := hostsOf(topology.World{Hosts: []int{0, 1, 2, 0}}, after)
	if name != later || name != "a:2 b:1 c:1" || !slices.Equal(order, []int{2, 0, 1}) || !slices.Equal(turned, []int{0, 1, 2}) {
		t.Fatalf("%q %v, then %q %v", name, order, later, turned)
	}
	l := topology.Links{Pairs: map[[2]int]topology.Link{{0, 1}: {GBps: 1}}} // c to a
	l = l.Renumbered(order).Renumbered(inverse(turned))
	if want := map[[2]int]topology.Link{{2, 0}: {GBps: 1}}; !reflect.DeepEqual(l.Pairs, want) {
		t.Errorf("%v, want %v", l.Pairs, want)
	}
}

// After a host is lost, the remaining hosts keep the costs of their links.
func TestLinksOfSurvivors(t *testing.T) {
	four := &generationCosts{hosts: []string{"a", "b", "c", "d"}, links: topology.Links{FoldGBps: 7, Pairs: map[[2]int]topology.Link{
		{0, 1}: {GBps: 1}, {0, 2}: {GBps: 2}, {1, 2}: {GBps: 3}, {2, 3}: {GBps: 4}, {3, 1}: {GBps: 5},
	}}}
	l, ok := four.among([]string{"d", "c", "b"})
	want := topology.Links{FoldGBps: 7, Pairs: map[[2]int]topology.Link{{2, 1}: {GBps: 3}, {1, 0}: {GBps: 4}, {0, 2}: {GBps: 5}}}
	if !ok || !reflect.DeepEqual(l, want) {
		t.Errorf("%v %+v, want %+v", ok, l, want)
	}
	if _, ok := four.among([]string{"a", "e"}); ok {
		t.Error("got costs for an unknown host")
	}
	if _, ok := (*generationCosts)(nil).among([]string{"a"}); ok {
		t.Error("got costs without an earlier generation")
	}
}
