package model_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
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
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// verses are samples of 4 tokens out of 7, and the tokens that follow them.
type verses int

func (v verses) Len() int { return int(v) }

func (verses) Row(sample int, inputs ...[]float32) error {
	for i := range inputs[0] {
		inputs[0][i], inputs[1][i] = float32((sample+i*(1+sample%3))%7), float32((sample+(i+1)*(1+sample%3))%7)
	}
	return nil
}

// poet has tied, cut and whole tensors, uneven parts, and dropout.
func poet() nn.Net {
	block := nn.TransformerBlock{Heads: 3, Hidden: 10, Causal: true, Dropout: 0.1}
	return nn.Net{Input: nn.Shape{4}, Loss: nn.CrossEntropy{}, Seed: 5, Layer: nn.Sequential{
		nn.Embedding{Vocabulary: 7, Width: 6, Init: nn.Normal(0.3)}, block, block, nn.LayerNorm{}, nn.Linear{Out: 7, NoBias: true, Transposed: true, Tied: "0.weight"},
	}}
}

// troupe is a job that trains, validates and evaluates an averaged model.
type troupe struct {
	ranks, steps int
	net          nn.Net
	state        func(st *worker.State)
	saves        control.Checkpointing
	after        map[int]func(j *seattest.Job) // once, when the newest generation reports that step or a later one
	simulated    bool                          // its time is, so that the job can't outrun a resize

	mu      sync.Mutex
	numbers map[string]float64 // as they were seen last
	said    string
}

func (p *troupe) run() error {
	p.numbers = map[string]float64{}
	note := func(name string, value float64) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.numbers[name] = value
	}
	j := &seattest.Job{Ranks: p.ranks, Saves: p.saves}
	j.Heard = func(j *seattest.Job, r control.Report) {
		if r.GradNorm != 0 { // a later generation that reports the step has none
			note(fmt.Sprint("norm ", r.Step), r.GradNorm)
		}
		var meddle func(*seattest.Job)
		p.mu.Lock()
		if due := slices.Sorted(maps.Keys(p.after)); len(due) > 0 && due[0] <= r.Step && r.Generation == j.Generation() {
			meddle = p.after[due[0]]
			delete(p.after, due[0])
		}
		if meddle != nil {
			meddle(j)
		}
		p.mu.Unlock()
		if meddle != nil && p.simulated {
			<-time.After(time.Millisecond) // which passes when all ranks have heard of it
		}
	}
	j.Main = func(ctx context.Context) error {
		m, err := model.Of(p.net)
		if err != nil {
			return err
		}
		st := &worker.State{
			Model: m, Optimizer: &optimizer.SGD{Momentum: 0.5}, Rate: worker.Constant(0.02), ClipNorm: 0.5, Average: 0.9,
			Validation: worker.Validation{Data: verses(5), Every: 4, KeepBest: true},
		}
		if p.state != nil {
			p.state(st)
		}
		return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Data: verses(6 * p.steps), Batch: 6, Epochs: 1, Seed: 2}) {
				loss, err := s.Train(step)
				if err != nil {
					return err
				}
				note(fmt.Sprint("loss ", step.Number+1), loss)
			}
			mean, err := s.Evaluate(7, verses(7).Row, func(sample int, out []float32) float64 { return float64(out[(len(out)-1)*sample/6]) })
			if err == nil && s.Rank() == 0 {
				note("outputs", mean)
				note("validation", s.Validated()[worker.ValidationLoss])
				for _, x := range s.Trained() {
					note(x.Name, float64(slices.Max(kernels.As[float32](x.Data))))
				}
			}
			return err
		})
	}
	err := j.Run()
	p.said = strings.Join(j.Said(), "\n")
	return err
}

// follows runs the job, and compares its numbers with those of one rank.
func (p *troupe) follows(t *testing.T, alone *troupe) {
	t.Helper()
	if err := p.run(); err != nil {
		t.Fatal(err)
	}
	for name, want := range alone.numbers {
		got, ok := p.numbers[name]
		if !ok && p.after != nil && strings.HasPrefix(name, "norm") { // its report was lost with a rank
			continue
		}
		if !ok || !approx.Close(got, want, 1e-5) {
			t.Fatalf("%s is %v, and on one rank %v", name, got, want)
		}
	}
	if len(p.after) > 0 {
		t.Errorf("%d things did not happen to the job", len(p.after))
	}
}

func onOneRank(t *testing.T, net nn.Net, steps int) *troupe {
	t.Helper()
	p := &troupe{ranks: 1, steps: steps, net: net}
	if err := p.run(); err != nil {
		t.Fatal(err)
	}
	return p
}

func dividedIn(split, stages int, second bool) func(*worker.State) {
	return func(st *worker.State) { st.Split, st.Stages, st.SecondCopy = split, stages, second }
}

func killing(rank int) func(*seattest.Job) { return func(j *seattest.Job) { j.Kill(rank) } }
func resizing(n int) func(*seattest.Job)   { return func(j *seattest.Job) { j.Resize(n) } }

func TestDivisionsFollowOneRank(t *testing.T) {
	alone := onOneRank(t, poet(), 100)
	for _, x := range []struct{ ranks, split, stages, accumulate int }{{2, 2, 1, 2}, {3, 3, 1, 0}, {7, 2, 1, 0}, {3, 1, 3, 0}, {4, 2, 2, 0}} {
		t.Run(fmt.Sprintf("%+v", x), func(t *testing.T) {
			(&troupe{ranks: x.ranks, steps: 100, net: poet(), state: func(st *worker.State) {
				st.Split, st.Stages, st.Accumulate = x.split, x.stages, x.accumulate
			}}).follows(t, alone)
		})
	}
}

// TestRolesFollowOneRankThroughLossesAndResizes has ranks change their roles, and become spares and second copies.
func TestRolesFollowOneRankThroughLossesAndResizes(t *testing.T) {
	alone := onOneRank(t, poet(), 40)
	for _, x := range []struct{ split, stages int }{{2, 1}, {2, 2}} {
		t.Run(fmt.Sprintf("%+v", x), func(t *testing.T) {
			n := x.split * x.stages
			p := &troupe{ranks: 2 * n, steps: 40, net: poet(), simulated: true, state: dividedIn(x.split, x.stages, true), after: map[int]func(*seattest.Job){
				3: killing(1), 7: resizing(n), 13: killing(0), 16: killing(1), 20: resizing(n + 1), 27: killing(0), 31: resizing(2*n + 1),
			}}
			synctest.Test(t, func(t *testing.T) { p.follows(t, alone) })
			if strings.Contains(p.said, "was lost") || !strings.Contains(p.said, "are spares") {
				t.Errorf("want word of spares, and of no lost role:\n%s", p.said)
			}
		})
	}
}

func TestATensorIsTiedInThreeStages(t *testing.T) {
	net, head := poet(), nn.Linear{Out: 7, NoBias: true, Transposed: true, Tied: "0.weight"}
	net.Layer = nn.Sequential{nn.Embedding{Vocabulary: 7, Width: 6, Init: nn.Normal(0.3)}, head, nn.Linear{Out: 6}, head}
	(&troupe{ranks: 4, steps: 12, net: net, state: dividedIn(1, 4, false)}).follows(t, onOneRank(t, net, 12))
}

// TestSecondCopiesHaveRunningStatistics loses each rank of a lone replica in turn.
func TestSecondCopiesHaveRunningStatistics(t *testing.T) {
	net := nn.Net{Input: nn.Shape{1, 2, 2}, Loss: nn.SquaredError{}, Seed: 1, Layer: nn.Sequential{nn.BatchNorm2D{}, nn.Flatten{}, nn.Linear{Out: 9}, nn.Tanh{}, nn.Linear{Out: 4}}}
	p := &troupe{ranks: 2, steps: 12, net: net, state: dividedIn(2, 1, true), after: map[int]func(*seattest.Job){3: killing(0), 7: killing(0)}}
	p.follows(t, onOneRank(t, net, 12))
}

func TestARoleWithoutATwinIsLost(t *testing.T) {
	job := func(saves control.Checkpointing) *troupe {
		return &troupe{ranks: 2, steps: 20, net: poet(), state: dividedIn(2, 1, false), saves: saves, after: map[int]func(*seattest.Job){15: killing(1)}}
	}
	if err := job(control.Checkpointing{}).run(); err == nil || !strings.Contains(err.Error(), "part 2 of 2 was lost after step") || !strings.Contains(err.Error(), "State.SecondCopy") {
		t.Errorf("without checkpoints: %v", err)
	}
	p := job(control.Checkpointing{Dir: t.TempDir(), Every: 3, Keep: 2})
	p.follows(t, onOneRank(t, poet(), 20))
	if !strings.Contains(p.said, "part 2 of 2 was lost with all ranks that held it: all ranks roll back") {
		t.Errorf("with checkpoints the job said:\n%s", p.said)
	}
}

// TestTooSmallAJobSavesAndEnds is for launchers that don't refuse such a resize.
func TestTooSmallAJobSavesAndEnds(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 2}
	p := &troupe{ranks: 2, steps: 2000, net: poet(), state: dividedIn(2, 1, false), saves: saves, after: map[int]func(*seattest.Job){2: resizing(1)}}
	if err := p.run(); err == nil || !strings.Contains(err.Error(), "Split 2 needs 2: step ") || !strings.Contains(err.Error(), "is saved") {
		t.Errorf("the job ended with %v", err)
	}
}

// whole hides that a model can be divided.
type whole struct{ worker.Model }

func TestDivisionsThatAreRefused(t *testing.T) {
	for want, change := range map[string]func(st *worker.State){
		"Split 3 needs 3 ranks, and the job has 2: start it with -np 3": func(st *worker.State) { st.Split = 3 },
		"Split is -1":       func(st *worker.State) { st.Split = -1 },
		"is not Splittable": func(st *worker.State) { st.Model, st.Validation = whole{st.Model}, worker.Validation{} },
		"*optimizer.Pruned is not a ShardableOptimizer": func(st *worker.State) { st.Optimizer = &optimizer.Pruned{} },
		"combined with *optimizer.LAMB":                 func(st *worker.State) { st.Optimizer = &optimizer.LAMB{} },
	} {
		p := &troupe{ranks: 2, steps: 1, net: poet(), state: func(st *worker.State) { st.Split = 2; change(st) }}
		if err := p.run(); err == nil || !strings.Contains(err.Error(), want) || len(p.numbers) > 0 {
			t.Errorf("%v after %v, want %q before the first step", err, p.numbers, want)
		}
	}
}

func TestNoRoleAppliesAStepThatIsNotFinite(t *testing.T) {
	p := &troupe{ranks: 5, steps: 9, net: poet(), state: func(st *worker.State) {
		st.Split, st.ClipNorm, st.Rate = 2, 0, worker.Constant(1e38)
	}}
	err := p.run()
	if odd, ok := errors.AsType[*worker.NonFiniteError](err); !ok || odd.Step != 2 || !strings.HasPrefix(odd.What, "the gradient of ") {
		t.Errorf("the job ended with %v, want a gradient of step 2", err)
	}
}

// Without a checkpoint yet the job starts over, and so does what the program counts.
func TestExtraGoesBackWithALostRole(t *testing.T) {
	var kill sync.Once
	j := &seattest.Job{Ranks: 2, Saves: control.Checkpointing{Dir: t.TempDir(), Keep: 1}}
	j.Main = func(ctx context.Context) error {
		m, err := model.Of(poet())
		if err != nil {
			return err
		}
		counted := []int64{100}
		st := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.02), Split: 2}
		st.Extra = []worker.Tensor{{Name: "counted", Shape: []int{1}, Data: kernels.Of(counted)}}
		return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Data: verses(60), Batch: 6, Epochs: 1}) {
				if want := int64(100 + step.Number); counted[0] != want {
					return fmt.Errorf("before step %d of generation %d the count is %d, want %d", step.Number, s.Generation(), counted[0], want)
				}
				if _, err := s.Train(step); err != nil {
					return err
				}
				counted[0]++
				if step.Number == 4 && s.Rank() == 1 {
					kill.Do(func() { j.Kill(1) })
				}
			}
			return s.Err()
		})
	}
	if err := j.Run(); err != nil || !strings.Contains(strings.Join(j.Said(), "\n"), "all ranks roll back") {
		t.Errorf("%v, and the job said %q", err, j.Said())
	}
}
