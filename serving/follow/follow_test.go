package follow

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/gorun-ml/gorun/serving/canary"
)

func canaries() canary.Rules {
	r := canary.Defaults()
	r.First, r.Answers = 10, 50
	return r
}

// TestARollout goes through a good version, a bad one, three restarts and the way back.
func TestARollout(t *testing.T) {
	w := newWorld(t, true)
	w.promote(w.push("Identity", "x"), "")
	s := w.serve(canaries())
	s.expect(Loaded, "serving m, version 1")

	w.promote(w.push("Relu", "x"), "")
	s.poll()
	s.expect(Canary, "version 2", "gets 10 %")
	s.expect(Canary, "gets 50 %")
	second := s.expect(Promoted, "serving m, version 2", "in place of version 1", "its failures and latency were within the limits")
	if strings.Contains(second.Text, "disagreement") {
		t.Errorf("%q, though there were no shadows", second.Text)
	}

	w.promote(w.push("Sqrt", "x"), "") // passes the gate, whose rows are not negative
	s.poll()
	s.expect(Canary, "version 3", "gets 10 %")
	if e := s.expect(Rollback, "version 3", "version 2", "it failed", "/m@"+second.Digest+" champion --reason TEXT --key"); e.Progress.Failed.Of > 1000 || e.Progress.Fallbacks != e.Progress.Failed.Of {
		t.Errorf("rolled back with %+v", e.Progress)
	}
	s.poll()
	s.poll()
	s.settled(2)
	if copies, _ := filepath.Glob(filepath.Join(w.state, "*", "sha256-*")); len(copies) != 1 {
		t.Errorf("copies: %v, want the served one", copies)
	}
	s.end()

	// As the manual says, a version is tried again once its entry has left the state's file.
	path := filepath.Join(s.folder(), stateFile)
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, regexp.MustCompile(`(?s)"rolled_back": \[.*\]`).ReplaceAll(text, []byte(`"rolled_back": []`)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	s = w.serve(canaries())
	s.expect(Loaded, "version 2")
	s.poll()
	s.expect(Canary, "version 3", "gets 10 %")
	s.expect(Rollback, "version 3")
	s.end()

	w.away.Store(true)
	s = w.serve(canaries())
	s.expect(Loaded, "version 2")
	s.poll()
	s.poll()
	s.expect(said, "m is unchanged", w.host)
	w.away.Store(false)
	s.poll()
	s.poll()
	s.expect(said, "is reachable again")
	s.expect(said, "version 3", "it was rolled back")
	s.settled(2)

	w.promote("1", "drift")
	s.poll()
	s.expect(Promoted, "serving m, version 1", "went back")
	w.promote("3", "once more")
	s.poll()
	s.poll()
	s.expect(Refused, "version 3", "it was rolled back")
	s.settled(1)
}

func TestDisagreementIsNamedWhereItWasMeasured(t *testing.T) {
	got := compared(canary.Evidence{Failed: canary.Share{Of: 240}, Disagreed: canary.Share{Of: 40}})
	if want := "its failures and latency were within the limits in 240 requests, and its disagreement in 40"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestWhatIsRefusedIsSaidOnce(t *testing.T) {
	w := newWorld(t, true)
	w.promote(w.push("Identity", "x"), "")
	w.promote(w.push("Relu", "x"), "")
	s := w.serve(canary.Rules{})
	s.expect(Loaded, "version 2")
	refused := func(words ...string) {
		t.Helper()
		s.poll()
		s.poll()
		s.expect(Refused, words...)
		s.settled(2)
	}
	w.move("1")
	refused("older version 1")
	key := w.key
	w.key = nil
	w.move(w.push("Abs", "x"))
	refused("unsigned")
	w.key = key
	w.move("2")
	w.promote(w.push("Abs", "x"), "")
	s.poll()
	s.expect(Promoted, "version 4", "the tag moved")
	s.settled(4)
}

// The gate passes no version with other inputs, but a tag may be moved by hand.
func TestOtherInputsAreRefused(t *testing.T) {
	w := newWorld(t, false)
	w.move(w.push("Identity", "x"))
	s := w.serve(canary.Rules{})
	s.expect(Loaded, "version 1")
	w.move(w.push("Abs", "z"))
	s.poll()
	s.expect(Refused, "different inputs: z FP32 [-1 1], where the served version has x")
	pulls := w.blobs.Load()
	s.poll()
	if w.blobs.Load() > pulls {
		t.Errorf("%d blobs were fetched for what was refused before", w.blobs.Load()-pulls)
	}
	s.settled(1)
	w.move(w.push("Abs", "x"))
	s.poll()
	s.expect(Promoted, "version 3", "the tag moved")
	s.settled(3)
}

// TestATagWithoutRecords has bundles of their own, which all call their version 1.
func TestATagWithoutRecords(t *testing.T) {
	w := newWorld(t, false)
	push := func(op string) string {
		w.dir = filepath.Join(t.TempDir(), "m")
		tag := w.push(op, "x")
		w.move(tag)
		return tag
	}
	first := push("Identity")
	s := w.serve(canaries())
	s.expect(Loaded, "version 1")
	push("Sqrt")
	s.poll()
	s.expect(Canary)
	s.expect(Rollback)
	push("Abs")
	s.poll()
	s.expect(Canary)
	s.expect(Canary)
	s.expect(Promoted)
	s.settled(1)
	if y := s.ask(); y != 4 {
		t.Errorf("|-4| = %v", y)
	}
	w.move(first)
	s.poll()
	s.expect(Promoted, "went back")
	s.settled(1)
	if y := s.ask(); y != -4 {
		t.Errorf("-4 is %v", y)
	}
	s.end()

	w.sign() // what was taken at its word is not served to one who has a key
	if err := w.follower(canaries()).Start(t.Context()); err == nil || !strings.Contains(err.Error(), "without a record") {
		t.Errorf("with a key: %v", err)
	}
}

func TestTheTagLeavesACandidate(t *testing.T) {
	w := newWorld(t, false)
	w.move(w.push("Identity", "x"))
	r := canaries()
	r.Answers = 1 << 30
	s := w.serve(r)
	s.expect(Loaded)
	w.move(w.push("Abs", "x"))
	s.poll()
	s.poll()
	s.expect(Canary, "version 2")
	if c := s.Status().Candidate; c == nil || c.Version != 2 || c.Weight != 10 {
		t.Errorf("the candidate is %+v", c)
	}
	w.move("1")
	s.poll()
	s.expect(Withdrawn, "version 2")
	s.settled(1)
}

func TestNothingHoldsAVersionThatHasLostItsTrial(t *testing.T) {
	w := newWorld(t, false)
	w.move(w.push("Identity", "x"))
	s := w.follower(canaries())
	w.check(s.Start(t.Context()))
	defer s.Loader.Models.Close()
	defer s.Close()
	for _, c := range []struct{ op, loser string }{{"Relu", "1"}, {"Sqrt", "3"}} {
		w.move(w.push(c.op, "x"))
		s.poll()
		v, err := s.Loader.Models.Lookup("m", c.loser)
		w.check(err)
		loser := weak.Make(v)
		for s.Status().Candidate != nil && !t.Failed() {
			s.ask()
		}
		s.endTrial()
		for end := time.Now().Add(time.Minute); loser.Value() != nil; runtime.GC() {
			if time.Now().After(end) {
				t.Fatalf("version %s stays in memory", c.loser)
			}
		}
	}
}

func TestADamagedStateFolder(t *testing.T) {
	w := newWorld(t, false)
	w.move(w.push("Identity", "x"))
	s := w.serve(canary.Rules{})
	s.end()
	if err := os.WriteFile(filepath.Join(s.copyOf(*s.Status().Served), "m", "1", "model.onnx"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s = w.serve(canary.Rules{})
	s.expect(Loaded, "version 1") // pulled again
	s.end()
	if err := os.WriteFile(filepath.Join(s.folder(), stateFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := w.follower(canary.Rules{}).Start(t.Context()); !errors.Is(err, ErrState) || !strings.Contains(err.Error(), "state.json is damaged") {
		t.Error(err)
	}
}
