package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func open(t *testing.T, path string) *Log {
	t.Helper()
	l, err := Open(path, func(line string) { t.Error(line) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// chain is n lines, and the sum of the last.
func chain(n int, who string) (lines []string, sum string) {
	for i := range n {
		var line []byte
		line, sum = link{Line: i + 1, Entry: Entry{Event: "loaded", Who: who}, Previous: sum}.seal()
		lines = append(lines, string(line))
	}
	return lines, sum
}

func TestTheFirstFaultIsNamed(t *testing.T) {
	lines, head := chain(5, "ann")
	forged, _ := chain(5, "bo")
	check := func(lines []string, known, want string) {
		t.Helper()
		if _, err := Verify(strings.NewReader(strings.Join(lines, "")), known); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", lines, err, want)
		}
	}
	check(lines, head, "<nil>")
	check(lines[:4], head, "none of its 4 lines")
	check(forged, head, "none of its 5 lines")
	check([]string{lines[0], forged[1], lines[2]}, "", "line 1 or 2 was replaced")
	for i, line := range lines {
		n := "line " + strconv.Itoa(i+1)
		for at := range len(line) - 1 {
			changed := slices.Clone(lines)
			changed[i] = line[:at] + string(line[at]^1) + line[at+1:]
			check(changed, "", n+" was changed")
		}
		if i > 0 {
			check(slices.Insert(slices.Clone(lines), i, lines[0]), "", n+" was added")
		}
		if i < len(lines)-1 {
			rest := slices.Delete(slices.Clone(lines), i, i+1)
			check(rest, "", n+" was dropped")
			check(append(rest, line), "", n+" was moved: it is now line 5")
		}
	}
}

// TestTheChainGoesOnAfterACrash tears the first and a later line.
func TestTheChainGoesOnAfterACrash(t *testing.T) {
	lines, _ := chain(2, "ann")
	one, both := lines[0], lines[0]+lines[1]
	for text, want := range map[string]string{
		"": "next", one[:3]: "torn next", one: "loaded next", both[:len(both)-9]: "loaded torn next",
		both[:len(both)-1]: "loaded loaded next", one + "\x00\x00": "loaded torn next",
	} {
		path := filepath.Join(t.TempDir(), "audit")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if r, err := Verify(strings.NewReader(text), ""); err != nil || r.Torn != strings.Contains(want, "torn") {
			t.Errorf("%q: %+v, %v", text, r, err)
		}
		l := open(t, path)
		l.Append(Entry{Event: "next", Who: "a\nb", Reason: strings.Repeat("\x01", 1<<20)})
		var events []string
		for line := range strings.Lines(read(t, path)) {
			e, _, _ := unseal([]byte(strings.TrimSpace(line)))
			events = append(events, e.Event)
		}
		if r, err := Verify(strings.NewReader(read(t, path)), ""); err != nil || r != (Report{Head: l.Head()}) || strings.Join(events, " ") != want {
			t.Errorf("after %q: %q, %+v, %v; want %s", text, events, r, err, want)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
			t.Errorf("the mode is not 0600: %v, %v", info, err)
		}
	}
}

// TestAChangedLastLineIsNotTakenForTorn also drops its end, as some editors do.
func TestAChangedLastLineIsNotTakenForTorn(t *testing.T) {
	lines, _ := chain(2, "ann")
	for _, cut := range []int{1, 2, 9} {
		text := lines[0] + strings.Replace(lines[1][:len(lines[1])-cut], "ann", "eve", 1)
		if _, err := Verify(strings.NewReader(text), ""); !strings.HasPrefix(fmt.Sprint(err), "line 2 was changed") {
			t.Errorf("%q: %v, want line 2 named", text, err)
		}
		path := filepath.Join(t.TempDir(), "audit")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, nil); !errors.Is(err, errForeign) || read(t, path) != text {
			t.Errorf("%q: %v, and is now %q", text, err, read(t, path))
		}
	}
}

func TestFilesOfOthersStayAsTheyAre(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	for _, text := range []string{"notes", "notes\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, nil); !errors.Is(err, errForeign) || read(t, path) != text {
			t.Errorf("%q: %v, and is now %q", text, err, read(t, path))
		}
	}
	open(t, path+"2")
	if _, err := Open(path+"2", nil); !errors.Is(err, errBusy) {
		t.Errorf("a second writer: %v", err)
	}
}

func TestLostEntriesAreCounted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	l, said := open(t, path), 0
	broken, err := os.Open(path) // for reading only
	if err != nil {
		t.Fatal(err)
	}
	defer broken.Close()
	file := l.file
	l.file, l.say = broken, func(string) { said++ }
	for range 3 {
		l.keep(Entry{Event: "loaded"})
	}
	l.file = file
	l.Append(Entry{Event: "loaded"})
	text := read(t, path)
	if r, err := Verify(strings.NewReader(text), ""); err != nil || r.Lines != 2 || said != 1 || !strings.Contains(text, `"event":"lost","count":3`) {
		t.Errorf("said %d times, %v:\n%s", said, err, text)
	}
}

func TestAFloodIsBoundedAndHidesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit")
		l := open(t, path)
		var flooding sync.WaitGroup
		for range 1000 {
			flooding.Go(func() { l.Refuse("loud", Entry{Who: "loud"}) })
		}
		flooding.Wait()
		l.Refuse("quiet", Entry{Who: "quiet"})
		<-time.After(window + time.Second)
		for i := range 500 {
			l.Refuse(strconv.Itoa(i), Entry{Who: "many"})
		}
		l.Close()
		text := read(t, path)
		for part, want := range map[string]int{"loud": maxOfOne, "quiet": 1, "many": maxRefusals, `"count":990`: 1, `"count":400`: 1} {
			if got := strings.Count(text, part); got != want {
				t.Errorf("%d lines have %s, want %d", got, part, want)
			}
		}
		if _, err := Verify(strings.NewReader(text), ""); err != nil {
			t.Error(err)
		}
	})
}

func FuzzVerify(f *testing.F) {
	lines, _ := chain(2, "ann")
	f.Add(lines[0] + lines[1])
	f.Add(lines[1] + lines[0][:20])
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := Verify(strings.NewReader(text), ""); err == nil && r.Lines < strings.Count(text, "\n") {
			t.Errorf("%q passes with %d lines", text, r.Lines)
		}
	})
}
