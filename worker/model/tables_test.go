package model_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// clickSteps is how many steps a clickJob has: three an epoch, the last one short.
const clickSteps = 6

// clicks are samples of three numbers below 23, and a class, which some lack.
type clicks int

func (c clicks) Len() int { return int(c) }

func (clicks) Row(sample int, inputs ...[]float32) error {
	r := rand.New(rand.NewPCG(uint64(sample), 1))
	for i := range inputs[0] {
		inputs[0][i] = float32(r.IntN(23))
	}
	inputs[1][0] = float32(r.IntN(3) - 1)
	return nil
}

// clickNet has two tables, of which one is looked up by numbers that are computed.
func clickNet(divided, bare bool) nn.Net {
	table := func(rows int) nn.Layer {
		return nn.Embedding{Vocabulary: rows, Width: 2, Sparse: !divided, Divided: divided}
	}
	layers := nn.Sequential{nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		both := b.Op(op.Add{}, b.Apply("users", table(23), x), b.Apply("items", table(47), b.Op(op.Scale{By: 2}, x)))
		return b.Op(op.Sum{Axes: op.DimsOf(1)}, both)
	})}
	if !bare {
		layers = append(layers, nn.Linear{Out: 2})
	}
	return nn.Net{Input: nn.Shape{3}, Layer: layers, Loss: nn.CrossEntropy{}, Seed: 5}
}

// clickJob trains a clickNet.
type clickJob struct {
	seattest.Job
	whole, bare, byRow bool
	epochs             int
	set                func(*worker.State)

	mu      sync.Mutex
	losses  map[int]float64
	score   float64
	ranks   int // at the end
	weights map[string][]float32
}

func (j *clickJob) run() error {
	j.losses, j.weights = map[int]float64{}, map[string][]float32{}
	j.Main = func(ctx context.Context) error {
		m, err := model.Of(clickNet(!j.whole, j.bare))
		if err != nil {
			return err
		}
		st := &worker.State{Model: m, Optimizer: &optimizer.Adam{}, Rate: func(int, int) float64 { return 0.3 }, ClipNorm: 0.4}
		if j.set != nil {
			j.set(st)
		}
		return worker.Run(ctx, st, j.train)
	}
	return j.Run()
}

func (j *clickJob) train(_ context.Context, s *worker.Session) error {
	data := clicks(17)
	p, read := worker.Sampler{Data: data, Batch: 7, Epochs: cmp.Or(j.epochs, 2), Seed: 3}, []worker.Row(nil)
	if j.byRow {
		p.Data, p.Samples, read = nil, data.Len(), []worker.Row{data.Row}
	}
	for step := range s.Steps(p) {
		loss, err := s.Train(step, read...)
		if err != nil {
			return err
		}
		j.mu.Lock()
		j.losses[step.Number] = loss
		j.mu.Unlock()
	}
	score, err := s.Evaluate(10, data.Row, func(_ int, out []float32) float64 { return float64(out[0]) })
	if err != nil || s.Rank() != 0 {
		return err
	}
	trained := s.Trained()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.score, j.ranks = score, s.Size()
	for _, t := range trained {
		j.weights[t.Name] = slices.Clone(kernels.As[float32](t.Data))
	}
	return s.Err()
}

// at has something happen once, when a rank reports a step.
func (j *clickJob) at(events map[int]func(*seattest.Job)) {
	j.Heard = func(job *seattest.Job, r control.Report) {
		j.mu.Lock()
		event := events[r.Step]
		delete(events, r.Step)
		j.mu.Unlock()
		if event != nil {
			event(job)
		}
	}
}

func (j *clickJob) wentBack() bool {
	return slices.ContainsFunc(j.Said(), func(line string) bool { return strings.Contains(line, "roll back") })
}

// follows runs j, and compares it with whole tables on one rank.
func (j *clickJob) follows(t *testing.T) {
	t.Helper()
	want := &clickJob{Job: seattest.Job{Ranks: 1}, whole: true, bare: j.bare, set: j.set, epochs: j.epochs}
	if err := errors.Join(want.run(), j.run()); err != nil {
		t.Fatal(err)
	}
	near := func(what string, got, want float64) {
		if !approx.Equal(got, want, 1e-5) {
			t.Fatalf("%s is %v, want %v; the job said %q", what, got, want, j.Said())
		}
	}
	for step, loss := range j.losses {
		near(fmt.Sprint("the loss of step ", step), loss, want.losses[step])
	}
	near("the score", j.score, want.score)
	for name, values := range want.weights {
		if len(j.weights[name]) != len(values) {
			t.Fatalf("%s has %d numbers, want %d", name, len(j.weights[name]), len(values))
		}
		for i, v := range values {
			near(fmt.Sprintf("%s[%d]", name, i), float64(j.weights[name][i]), float64(v))
		}
	}
}

func keepsBest(st *worker.State) {
	st.Validation = worker.Validation{Data: clicks(31), Every: 1, KeepBest: true}
}

func TestDividedTablesFollowWholeOnes(t *testing.T) {
	for _, ranks := range []int{1, 2, 3, 5} {
		for name, j := range map[string]*clickJob{
			"ahead":  {},
			"by row": {byRow: true, set: func(st *worker.State) { st.Accumulate = 2 }},
			"in parts": {set: func(st *worker.State) {
				st.Accumulate, st.Optimizer = 3, &optimizer.AdaGrad{Initial: 0.1, RateDecay: 0.1}
			}},
			"best":        {set: keepsBest},
			"tables only": {bare: true, set: keepsBest},
		} {
			j.Ranks = ranks
			t.Run(fmt.Sprint(name, " on ", ranks), j.follows)
		}
	}
}

func TestDividedTablesSurviveEveryLoss(t *testing.T) {
	for _, ranks := range []int{2, 3} {
		for i := range ranks * clickSteps {
			j := &clickJob{Job: seattest.Job{Ranks: ranks}, set: func(st *worker.State) {
				st.SecondCopy = ranks == 2
				if i%2 == 0 {
					keepsBest(st)
				}
			}}
			j.at(map[int]func(*seattest.Job){1 + i/ranks: func(job *seattest.Job) { job.Kill(i % ranks) }})
			j.follows(t)
			if j.wentBack() || j.Generation() < 3 {
				t.Errorf("rank %d of %d killed at step %d: %d generations, which said %q", i%ranks, ranks, 1+i/ranks, j.Generation(), j.Said())
			}
		}
	}
}

func TestDividedTablesWithOneCopyGoBack(t *testing.T) {
	for _, saves := range []control.Checkpointing{{}, {Dir: t.TempDir(), Every: 1}} {
		j := &clickJob{Job: seattest.Job{Ranks: 2, Saves: saves}}
		j.at(map[int]func(*seattest.Job){4: func(job *seattest.Job) { job.Kill(0) }})
		j.follows(t)
		if !j.wentBack() {
			t.Errorf("the job said %q, and not that it goes back", j.Said())
		}
	}
}

func TestDividedTablesAreResized(t *testing.T) {
	for _, sizes := range [][2]int{{2, 1}, {1, 3}, {5, 2}, {3, 4}} {
		j := &clickJob{Job: seattest.Job{Ranks: sizes[0]}, set: keepsBest}
		j.at(map[int]func(*seattest.Job){2: func(job *seattest.Job) {
			job.Resize(sizes[1])
			<-time.After(time.Millisecond) // of simulated time, which passes when all ranks have heard of it
		}})
		synctest.Test(t, j.follows)
		if j.wentBack() || j.ranks != sizes[1] {
			t.Errorf("from %d ranks to %d: it ended on %d, and said %q", sizes[0], sizes[1], j.ranks, j.Said())
		}
	}
}

func TestDividedTablesResumeOnAnyRanks(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Resume: true}
	for i, ranks := range []int{3, 2, 1, 4} { // the one rank has whole tables
		j := &clickJob{Job: seattest.Job{Ranks: ranks, Saves: saves}, epochs: i + 1, whole: ranks == 1}
		j.follows(t)
		if _, again := j.losses[0]; again && i > 0 {
			t.Errorf("%d ranks began anew: %q", ranks, j.Said())
		}
	}
}

func TestDividedTablesRefuse(t *testing.T) {
	for want, set := range map[string]func(*worker.State){
		"LAMB": func(st *worker.State) { st.Optimizer = &optimizer.LAMB{} },
	} {
		err := (&clickJob{Job: seattest.Job{Ranks: 1}, set: set}).run()
		if text := fmt.Sprint(err); !strings.Contains(text, want) || !strings.Contains(text, "Divided") {
			t.Errorf("with %s: %v", want, err)
		}
	}
	for want, layer := range map[string]nn.Layer{
		"at most 16777216 rows":    nn.Embedding{Vocabulary: 1<<24 + 1, Width: 1, Divided: true},
		"depend only on the input": nn.Sequential{nn.Linear{Out: 1}, nn.Embedding{Vocabulary: 2, Width: 1, Divided: true}},
	} {
		if _, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: layer, Loss: nn.CrossEntropy{}}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	m, err := model.Of(clickNet(true, false))
	if err = cmp.Or(err, m.Compile(1)); err == nil {
		_, err = m.Forward()
	}
	if !strings.Contains(fmt.Sprint(err), "Session.Evaluate") {
		t.Errorf("Forward without rows: %v", err)
	}
}

func TestDividedTablesStartAsWholeOnes(t *testing.T) {
	const rows, width = 50_000, 3
	byPlace := func(_ *rand.Rand, _ nn.Shape, to []float32) {
		for i := range to {
			to[i] = float32(i)
		}
	}
	for runs, initial := range map[int]nn.Init{3: nn.HeNormal, 1: byPlace} {
		of := func(divided bool) *model.Model {
			layers := nn.Sequential{nn.Embedding{Vocabulary: rows, Width: width, Init: initial, Divided: divided}, nn.Flatten{}}
			m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: layers, Loss: nn.CrossEntropy{}})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		var got []float32
		n := 0
		for run := range of(true).DividedTables()[0].Initial {
			got, n = append(got, run...), n+1
		}
		if same := slices.Equal(got, kernels.As[float32](of(false).Params()[0].Data)); !same || n != runs {
			t.Errorf("%d runs, want %d; the values are the same: %v", n, runs, same)
		}
	}
}
