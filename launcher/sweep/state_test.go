package sweep

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/journal"
)

var keptPlan = Plan{Program: "train.go", Args: []string{"--lr", "0.0..1"}, Metric: "loss", ASHA: "1:3", Sampler: "random"}

// written returns the state file of a completed sweep.
func written(t testing.TB) []byte {
	var text bytes.Buffer
	line := func(v any) {
		if err := json.NewEncoder(&text).Encode(v); err != nil {
			t.Fatal(err)
		}
	}
	line(header{stateFormat, "run", keptPlan, "first"})
	simulate(t, newStudy(t, keptPlan, 3), 1, func(tr *trial) event {
		return valued([]float64{2, math.NaN(), 1}[tr.number-1])
	}, func(e event) { line(e) })
	return text.Bytes()
}

// reopened opens a sweep directory whose state file contains text.
func reopened(t *testing.T, text []byte, p Plan) (s *study, dir string, st *state, err error) {
	s, dir = newStudy(t, p, 3), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, stateName), text, 0o600); err != nil {
		t.Fatal(err)
	}
	if st, err = openState(dir, s, "second"); err == nil {
		t.Cleanup(func() { _ = st.file.Close() })
	}
	return s, dir, st, err
}

func TestSweepStoredWithItsSecretResumes(t *testing.T) {
	p := keptPlan
	p.Args = []string{"--lr", "0.0..1", "--api-key", "sesame"}
	text := bytes.Replace(written(t), []byte(`"0.0..1"`), []byte(`"0.0..1","--api-key","sesame"`), 1)
	if s, _, _, err := reopened(t, text, p); err != nil || len(s.trials) != 3 {
		t.Errorf("%d trials and error %v, want 3 trials", len(s.trials), err)
	}
	t.Chdir(t.TempDir())
	if err := os.MkdirAll(p.folder(), 0o755); err != nil {
		t.Fatal(err)
	}
	if got := p.defaultDir(); got != p.folder() {
		t.Errorf("the directory is %s, want the existing %s", got, p.folder())
	}
}

func TestATornLineIsLeftOut(t *testing.T) {
	text, end := written(t), 0
	for line := range bytes.Lines(text) {
		end += len(line)
		for _, cut := range []int{end - len(line)/2, end - 1, end} {
			s, dir, st, err := reopened(t, text[:cut], keptPlan)
			if err != nil {
				t.Fatalf("after %d bytes: %v", cut, err)
			}
			if want := bytes.Count(text[:bytes.LastIndexByte(text[:cut], '\n')+1], []byte(created)); len(s.trials) != want {
				t.Fatalf("after %d bytes: %d trials, want %d", cut, len(s.trials), want)
			}
			if err := st.append(event{Event: "last"}); err != nil {
				t.Fatal(err)
			}
			now, _ := os.ReadFile(filepath.Join(dir, stateName))
			if _, events, _, err := parseState(now); err != nil || events[len(events)-1].Event != "last" {
				t.Fatalf("after %d bytes and one more line: %v\n%s", cut, err, now)
			}
		}
	}
}

func TestFoldersThatAreRefused(t *testing.T) {
	text, other := written(t), keptPlan
	other.Seed++
	_, running, _, _ := reopened(t, text, keptPlan)
	_, locked := openState(running, newStudy(t, keptPlan, 3), "")
	_, foreign := openState(filepath.Dir(running), newStudy(t, keptPlan, 3), "")
	_, _, _, another := reopened(t, text, other)
	changed := func(old, new string) error {
		_, _, _, err := reopened(t, bytes.Replace(text, []byte(old), []byte(new), 1), keptPlan)
		return err
	}
	for want, err := range map[string]error{
		"another sweep is running": locked, "contains other files": foreign, "contains a different sweep, of train.go --lr 0.0..1": another,
		"line 3 of sweep.jsonl is damaged": changed(`"value"`, "\x00"), "line 2 of sweep.jsonl is damaged": changed(`"trial":1`, `"trial":5`),
		"has format 2": changed(`"format":1`, `"format":2`),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestAChangedProgramIsTold(t *testing.T) {
	text := written(t)
	for _, x := range []struct {
		name, digest string
		state        []byte
		told         bool
	}{
		{"changed", "second", text, true},
		{"the same", "first", text, false},
		{"unknown now", "", text, false},
		{"unknown then", "second", bytes.Replace(text, []byte(`,"digest":"first"`), nil, 1), false},
		{"no trial yet", "second", text[:bytes.IndexByte(text, '\n')+1], false},
	} {
		s, dir, st, err := reopened(t, x.state, keptPlan)
		if err != nil {
			t.Fatal(err)
		}
		var shown strings.Builder
		r := &runner{Config: Config{Dir: dir, Digest: x.digest}, study: s, state: st, screen: &display.Screen{To: &journal.Sink{W: &shown}}}
		r.introduce()
		if strings.Contains(shown.String(), "to start over, remove "+dir) != x.told {
			t.Errorf("%s: %q, want a warning: %t", x.name, shown.String(), x.told)
		}
	}
}

func FuzzState(f *testing.F) {
	f.Add(written(f))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, events, whole, err := parseState(text)
		if err != nil {
			return
		}
		if bytes.ContainsRune(text[whole:], '\n') {
			t.Fatalf("a whole line after %d bytes is left out", whole)
		}
		s := newStudy(t, keptPlan, 5)
		for _, e := range events {
			if s.apply(e) != nil {
				return
			}
		}
		s.Sampler = "tpe"
		if e, ok := s.next(); ok {
			mustApply(t, s, e)
		}
	})
}
