package runs

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/plot"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

var started = time.Unix(1e9, 0)

// stretch returns a range of steps that each take the given seconds. The loss equals the step number, and every
// hundredth step has an accuracy.
func stretch(from, to int, each float64) (b view.Batch) {
	for step := from; step <= to; step++ {
		m := journal.Metrics{T: 1e9 + each*float64(step), Step: step, Epoch: (step - 1) / 100, Loss: new(float64(step))}
		if step%100 == 0 {
			m.Values = &control.Values{"accuracy": float64(step) / 1000}
		}
		b.Steps = append(b.Steps, m)
	}
	return b
}

var finished = view.Batch{End: &job.Verdict{OK: true}}

// keep passes batches to the view and returns the run that it recorded.
func keep(t testing.TB, state string, run view.Run, batches ...view.Batch) Kept {
	t.Helper()
	run.Started = started
	v := Keep(state, run)
	for _, b := range batches {
		if err := v.Show(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if err := v.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	file, _ := File(state, run.Job)
	k, _ := Parse(file)
	return k
}

func TestALongRunIsThinnedEvenly(t *testing.T) {
	const n = 100_000
	state := t.TempDir()
	k := keep(t, state, view.Run{Job: "a"}, stretch(1, n, 0.001), finished)
	loss, before := k.Curves[lossName], 0
	for i, p := range loss {
		if p.Count != p.Step-before || p.Value != float64(before+1+p.Step)/2 || p.Count != loss[0].Count && i < len(loss)-1 {
			t.Fatalf("%+v is not the mean of %d steps after %d", p, loss[0].Count, before)
		}
		before = p.Step
	}
	file, _ := File(state, "a")
	if before != n || len(loss) > maxPoints || len(loss) < maxPoints/2 || len(file) > 32<<10 {
		t.Errorf("%d points up to step %d, in %d bytes", len(loss), before, len(file))
	}
	if k.State != Finished || !approx.Equal(k.Values[lossName], (n-49.5), 1e-6) || k.Values["accuracy"] != 100 {
		t.Errorf("%+v", k.Summary)
	}
}

func TestAFailureIsToldFromAStop(t *testing.T) {
	for kind, want := range map[control.Kind]string{control.KindStopped: "stopped", control.KindLaunch: "failed (75)"} {
		end := view.Batch{End: &job.Verdict{Status: 75, Cause: &job.Cause{Kind: kind}}}
		if got := keep(t, t.TempDir(), view.Run{Job: "a"}, stretch(1, 2, 1), end).state(); got != want {
			t.Errorf("%s: %s, want %s", kind, got, want)
		}
	}
}

func TestStepsThatAreDoneAgainCountOnce(t *testing.T) {
	k := keep(t, t.TempDir(), view.Run{Job: "a"}, stretch(1, 250, 1), stretch(101, 150, 3))
	if loss := k.Curves[lossName]; len(loss) != 150 || loss[100].Seconds != 303 || len(k.Curves["accuracy"]) != 1 || k.State != Unfinished {
		t.Errorf("%d losses, accuracy %v, %s", len(loss), k.Curves["accuracy"], k.State)
	}
}

func TestALateKeeperKeepsWhatTheFolderHas(t *testing.T) {
	state := t.TempDir()
	keep(t, state, view.Run{Job: "a"}, stretch(1, 120, 1))
	k := keep(t, state, view.Run{Job: "a", Inherited: true}, stretch(110, 200, 1), finished)
	if k.FirstStep != 1 || len(k.Curves[lossName]) != 200 {
		t.Errorf("%d losses from step %d", len(k.Curves[lossName]), k.FirstStep)
	}
}

func TestWhatIsKeptIsBounded(t *testing.T) {
	state, many, b := t.TempDir(), control.Values{}, stretch(1, 2, 1)
	for i := range 100 {
		many[fmt.Sprintf("m%02d", i)] = 1
	}
	b.Steps[0].Values, b.Steps[1].Loss = &many, nil
	if k := keep(t, state, view.Run{Job: "a"}, b); len(k.Curves) != maxCurves || k.Curves["m22"] == nil || len(k.Curves[lossName]) != 1 {
		t.Errorf("%d curves", len(k.Curves))
	}
	keep(t, state, view.Run{Job: "idle"}, finished)
	keep(t, state, view.Run{Job: "b"}, b)
	if err := os.Chtimes(fileOf(state, "a"), started, started); err != nil {
		t.Fatal(err)
	}
	if all := ParseIndex(strings.NewReader(string(Index(state, 1<<20)))); len(all) != 2 || len(Index(state, 100)) > 0 {
		t.Errorf("%+v", all)
	}
	forgetOldest(state, 1)
	if !slices.Equal(Names(state), []string{"b"}) {
		t.Errorf("%v are kept", Names(state))
	}
}

func TestTheFullestAccountCounts(t *testing.T) {
	all := Merge([]Summary{
		{Run: view.Run{Job: "a"}, FirstStep: 1, Steps: 90},
		{Run: view.Run{Job: "b", Started: started}},
		{Run: view.Run{Job: "a"}, FirstStep: 50, Steps: 100, Status: new(0)},
		{Run: view.Run{Job: "a"}, FirstStep: 40, Steps: 100, Status: new(0)},
	})
	if len(all) != 2 || all[0].Job != "b" || all[1].FirstStep != 40 {
		t.Errorf("%+v", all)
	}
}

func TestTable(t *testing.T) {
	state := t.TempDir()
	a := keep(t, state, view.Run{Job: "a", Program: "p", Code: "3f2a", Settings: view.SettingsOf([]string{"lr=1", "depth=2"})}, stretch(1, 400, 0.1), finished)
	b := keep(t, state, view.Run{Job: "b", Program: "p", Settings: view.SettingsOf([]string{"lr=2", "depth=2", "note=x\ty\n"})}, stretch(1, 500, 0.04))
	var text strings.Builder
	if err := Compare([]Kept{a, b}).WriteTable(&text, time.UTC); err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(text.String()) {
		got = append(got, strings.Join(strings.Fields(line), " "))
	}
	for _, want := range []string{
		"code 3f2a -", "state finished unfinished", "lr 1 2", "note - x y",
		"loss at step 100 90.5 90.5", "loss at step 400 390.5 390.5", // means of 20 steps
		"loss after 20.000 s 195.5 488", // mean of the last second
		"loss at the end 350.5 450.5", "accuracy at step 300 0.3 0.3", "accuracy after 5.000 s - 0.1", "accuracy after 20.000 s 0.2 0.5",
	} {
		if !slices.Contains(got, want) || strings.Contains(text.String(), "depth") {
			t.Fatalf("want the row %q, and none for depth:\n%s", want, &text)
		}
	}
	resumed := keep(t, state, view.Run{Job: "c"}, stretch(401, 500, 0.01))
	if m := Compare([]Kept{a, resumed}).Metrics[0]; len(m.AtSteps) != 0 || len(m.AtSeconds) == 0 {
		t.Errorf("runs without a common step: %+v", m)
	}
}

// FuzzParse also renders the parsed run, which must neither panic nor hang.
func FuzzParse(f *testing.F) {
	state := f.TempDir()
	keep(f, state, view.Run{Job: "a"}, stretch(99, 101, 1), finished)
	file, _ := File(state, "a")
	f.Add(file)
	f.Add([]byte(`{"format":1,"values":{"loss":1,"x":2}} {"loss":[[1,0,-1e300,1],[1,0,1e300,1]],"x":[[1,1,1e-320,1]]}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		k, err := Parse(file)
		if err != nil {
			return
		}
		c := Compare([]Kept{k, k})
		if err := c.WriteTable(io.Discard, time.UTC); err != nil {
			t.Fatal(err)
		}
		_ = c.DrawSVG(io.Discard)
		_ = c.DrawText(io.Discard, lossName, plot.Screen{})
	})
}
