package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

func Reported(generation uint64, size, rank, step int) control.Report {
	return control.Report{
		Member: fmt.Sprintf("%d.1", rank), Rank: rank, Generation: generation, Size: size, Step: step, Epoch: 1,
		T: 1000 + float64(step) + float64(rank)/10, Loss: 0.5, Samples: 256,
		ComputeMS: 10, CommMS: float64(rank), InputMS: 1,
	}
}

// The slowest rank is the one with the shortest wait time.
func TestTheSlowestRankIsNamed(t *testing.T) {
	l := NewStepReports()
	var got []Metrics
	for rank, wait := range []float64{6, 1, 5} {
		r := Reported(1, 3, rank, 1)
		r.WaitMS, r.OptimizerMS, r.SaveMS, r.OtherMS = wait, 2, 3, float64(rank)
		got = append(got, l.Add(r)...)
	}
	if len(got) != 1 || got[0].Slowest == nil || *got[0].Slowest != 1 || got[0].WaitMS != 4 || got[0].OptimizerMS != 2 || got[0].SaveMS != 3 || got[0].OtherMS != 1 {
		t.Errorf("closed %+v", got)
	}
	l.Add(Reported(1, 2, 0, 2))
	if got := l.Add(Reported(1, 2, 1, 2)); len(got) != 1 || got[0].Slowest != nil {
		t.Errorf("without any wait: %+v", got)
	}
}

func ids(lines []Metrics) (out []StepID) {
	for _, m := range lines {
		out = append(out, StepID{m.Generation, m.Step})
	}
	return out
}

func TestAStepIsClosedWhenAllRanksHaveReportedIt(t *testing.T) {
	l := NewStepReports()
	for rank := range 2 {
		if got := l.Add(Reported(1, 3, rank, 1)); got != nil {
			t.Fatalf("closed %v with %d of 3 reports", ids(got), rank+1)
		}
	}
	l.Add(Reported(1, 3, 0, 1)) // a duplicate counts once
	got := l.Add(Reported(1, 3, 2, 1))
	if len(got) != 1 || got[0].CommMS != 1 || got[0].ComputeMS != 10 || got[0].T != 1001.2 || got[0].Samples != 256 {
		t.Fatalf("closed %+v", got)
	}
}

func TestALaterGenerationClosesWhatIsMissing(t *testing.T) {
	l := NewStepReports()
	for rank := range 2 { // rank 2 died in step 5, rank 1 had not reported step 5 either
		for step := 1; step <= 5-rank; step++ {
			l.Add(Reported(1, 3, rank, step))
		}
	}
	var got []Metrics
	for rank := range 3 {
		got = append(got, l.Add(Reported(2, 3, rank, 5))...)
	}
	want := []StepID{{1, 1}, {1, 2}, {1, 3}, {1, 4}, {1, 5}, {2, 5}}
	if !slices.Equal(ids(got), want) {
		t.Errorf("closed %v, want %v", ids(got), want)
	}
	if late := l.Add(Reported(1, 3, 2, 3)); late != nil {
		t.Errorf("closed %v again", ids(late))
	}
	l.Add(Reported(2, 3, 0, 6))
	if got := ids(l.Rest()); !slices.Equal(got, []StepID{{2, 6}}) {
		t.Errorf("the rest is %v", got)
	}
}

// Each rank's reports arrive in order, but those of different ranks interleave at random.
func TestStepsAreInOrderWhateverTheRanksDo(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	l := NewStepReports()
	const ranks, steps = 5, 200
	var at [ranks]int
	var got []StepID
	for len(got) < steps {
		r := rng.IntN(ranks)
		if at[r] < steps {
			at[r]++
			got = append(got, ids(l.Add(Reported(1, ranks, r, at[r])))...)
		}
	}
	for i, id := range got {
		if id != (StepID{1, i + 1}) {
			t.Fatalf("line %d is step %v", i, id)
		}
	}
	if len(l.open) > 0 {
		t.Errorf("%d steps are still open", len(l.open))
	}
}

func TestMemoryIsBoundedWhereOneRankNeverReports(t *testing.T) {
	testsize.Long(t)
	l := NewStepReports()
	n := 0
	for step := 1; step <= 3*maxOpen; step++ {
		n += len(l.Add(Reported(1, 2, 0, step)))
	}
	if len(l.open) > maxOpen || n+len(l.open) != 3*maxOpen {
		t.Errorf("%d open, %d closed", len(l.open), n)
	}
}

func TestMetricsFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "m.jsonl")
	w, err := OpenMetrics(name, false)
	if err != nil {
		t.Fatal(err)
	}
	loss := 0.25
	if err := w.Write([]Metrics{{T: 1700000000.5, Generation: 1, Size: 2, Step: 1, Epoch: 1, Loss: &loss, Samples: 64, ComputeMS: 1.5}, {Step: 2}}); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"t":1700000000.500000,"generation":1,"size":2,"step":1,"epoch":1,"loss":0.25,"samples":64,"compute_ms":1.5,"comm_ms":0,"input_ms":0,"wait_ms":0,"optimizer_ms":0,"save_ms":0,"other_ms":0}
{"t":0.000000,"generation":0,"size":0,"step":2,"epoch":0,"loss":null,"samples":0,"compute_ms":0,"comm_ms":0,"input_ms":0,"wait_ms":0,"optimizer_ms":0,"save_ms":0,"other_ms":0}
`
	if string(got) != want {
		t.Errorf("file\n%swant\n%s", got, want)
	}
	var none *MetricsFile
	if none.Write(nil) != nil || none.Close() != nil {
		t.Error("no file is no error")
	}
}

func TestKeepersWriteMetricsInTurn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m.jsonl")
	step := func(n int) []Metrics { return []Metrics{{Generation: 1, Step: n}} }
	a, b := new(MetricsFile), new(MetricsFile)
	both := func(n int) {
		if err := errors.Join(a.Write(step(n)), b.Write(step(n))); err != nil {
			t.Fatal(err)
		}
	}
	both(1)
	if err := os.WriteFile(path, []byte(`{"generation":9,"step":9}`+"\n"), 0o600); err != nil { // left by another job
		t.Fatal(err)
	}
	a.Take(path, true)
	both(2)
	if err := a.Close(); err != nil { // the first leader exits
		t.Fatal(err)
	}
	both(3)
	b.Take(path, false)
	both(4)
	b.Yield()
	a.Take(path, false)
	both(5)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var steps []int
	for line := range bytes.Lines(data) {
		var m Metrics
		if err := json.Unmarshal(line, &m); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		steps = append(steps, m.Step)
	}
	if !slices.Equal(steps, []int{1, 2, 3, 4, 5}) {
		t.Errorf("steps %v were written, want 1 to 5, each once", steps)
	}
	<-a.over
	<-b.over // otherwise it may open the file while the directory is being removed
}

// The only rank has moved, and its last reports arrive after its replacement's, or never.
func TestStepsOfARankThatHasLeftAreWaitedFor(t *testing.T) {
	l := NewStepReports()
	var got []Metrics
	for _, id := range []StepID{{1, 1}, {2, 3}, {1, 2}, {2, 4}, {3, 6}, {3, 7}, {3, 8}, {3, 9}, {3, 10}} { // one step per second
		got = append(got, l.Add(Reported(id.generation, 1, int(id.generation), id.step))...)
	}
	if want := []StepID{{1, 1}, {1, 2}, {2, 3}, {2, 4}, {3, 6}, {3, 7}, {3, 8}, {3, 9}, {3, 10}}; !slices.Equal(ids(got), want) {
		t.Errorf("closed %v, want %v", ids(got), want)
	}
}
