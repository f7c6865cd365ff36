package graph

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

// habits is a graph with integer inputs, gorgonia's Dropout and BatchNorm, a frozen matrix, two scalars that are set
// by Let, and a scalar loss with a sum, a mean and a penalty.
type habits struct {
	read        bool
	gain, decay *G.Node
	cost        G.Value
}

func (h *habits) build(g *G.ExprGraph, rows int) (Net, error) {
	s := &stack{g: g}
	ids, x, y := G.NewVector(g, G.Int, G.WithName("ids"), G.WithShape(rows)), Input(g, "x", rows, 4), Input(g, "y", rows, 4)
	h.gain = G.NewScalar(g, G.Float32, G.WithName("gain"), G.WithValue(float32(1)))
	h.decay = G.NewScalar(g, G.Float32, G.WithName("decay"), G.WithValue(float32(0)))
	z := G.Must(G.Add(G.Must(G.ByIndices(s.param("table", 3, 4), ids, 0)), s.dense("a", x, 4)))
	z = G.Must(G.Reshape(G.Must(G.Dropout(s.dense("b", z, 8), 0.2)), []int{rows, 2, 2, 2}))
	z, _, _, _, err := G.BatchNorm(z, s.param("scale", 1, 2, 1, 1), s.param("shift", 1, 2, 1, 1), 0.5, 1e-3)
	if err != nil {
		return Net{}, err
	}
	z = G.Must(G.Mul(G.Must(G.Reshape(z, []int{rows, 8})), Param(g, "frozen", HeNormal(3, "frozen"), 8, 4)))
	for i := range 4 {
		z = s.dense(fmt.Sprint("c", i), G.Must(G.Mul(z, h.gain)), 4)
	}
	penalty := G.Must(G.Mul(h.decay, G.Must(G.Sum(G.Must(G.Square(s.params[1]))))))
	sum := G.Must(Apply(op.Scale{By: 0.01}, G.Must(G.Sum(G.Must(G.Square(z))))))
	cost := G.Must(G.ReduceAdd(G.Nodes{G.Must(G.Mean(G.Must(G.Square(G.Must(G.Sub(z, y)))))), penalty, sum}))
	if h.read {
		G.Read(cost, &h.cost)
	}
	return Net{Inputs: G.Nodes{ids, x, y}, Params: s.params, Losses: cost, Outputs: z}, nil
}

// numbered is ramps whose first input is an index.
type numbered struct{ ramps }

func (n numbered) Row(sample int, inputs ...[]float32) error {
	inputs[0][0] = float32(sample % 3)
	return n.ramps.Row(sample, inputs[1:]...)
}

// habitsRun trains in two loops with a prediction after each, and returns scores, predictions and trained tensors.
func habitsRun(t *testing.T, job *seattest.Job, st worker.State, read bool) (all []float32) {
	t.Helper()
	var mu sync.Mutex
	job.Main = func(ctx context.Context) error {
		h, st := &habits{read: read}, st
		m, err := New(h.build)
		if err != nil {
			return err
		}
		st.Model, st.Optimizer, st.Rate, st.Validation.Data = m, &optimizer.SGD{}, worker.Constant(0.1), numbered{5}
		return worker.Run(ctx, &st, func(_ context.Context, s *worker.Session) error {
			var own []float32
			if err := G.Let(h.decay, float32(0.1)); err != nil {
				return err
			}
			for epochs := 1; epochs <= 2; epochs++ {
				for step := range s.Steps(worker.Sampler{Data: numbered{12}, Batch: 4, Epochs: epochs, Seed: 1}) {
					if err := G.Let(h.gain, 1+float32(step.Number)/4); err != nil {
						return err
					}
					if _, err := s.Train(step); err != nil {
						return err
					}
				}
				if s.Err() != nil || s.Rank() > 0 {
					continue
				}
				if err := m.Compile(1); err != nil {
					return err
				}
				for _, in := range m.Inputs() {
					copy(kernels.As[float32](in.Data), []float32{1, 0, 1, 0})
				}
				out, err := m.Forward()
				if err != nil {
					return err
				}
				own = append(slices.Clone(kernels.As[float32](out.Data)), float32(s.Validated()[worker.ValidationLoss]))
			}
			if s.Err() != nil || s.Rank() > 0 {
				return s.Err()
			}
			for _, x := range s.Trained() {
				own = append(own, kernels.As[float32](x.Data)...)
			}
			if read {
				own = append(own, h.cost.Data().(float32))
			}
			mu.Lock()
			defer mu.Unlock()
			all = own
			return nil
		})
	}
	succeeds(t, job.Run())
	return all
}

func TestStagesHonourGorgoniasHabits(t *testing.T) {
	for _, accumulate := range []int{2, 4} { // with a single row, the program has a second one of padding
		want := habitsRun(t, &seattest.Job{Ranks: 1}, worker.State{Accumulate: accumulate}, false)
		st := worker.State{Accumulate: accumulate, Stages: 1 + accumulate/2, Recompute: accumulate == 2}
		sameRun(t, habitsRun(t, &seattest.Job{Ranks: st.Stages}, st, false), want)

		var once sync.Once
		job := &seattest.Job{Ranks: st.Stages, Heard: func(j *seattest.Job, r control.Report) {
			if r.Step >= 1 {
				once.Do(func() { j.Kill(1) })
			}
		}}
		st.SecondCopy = true
		sameRun(t, habitsRun(t, job, st, false), want)
	}
}

func TestRecomputeHonoursGorgoniasHabits(t *testing.T) {
	for _, accumulate := range []int{1, 2} {
		want := habitsRun(t, &seattest.Job{Ranks: 2}, worker.State{Accumulate: accumulate}, true)
		got := habitsRun(t, &seattest.Job{Ranks: 2}, worker.State{Accumulate: accumulate, Recompute: true}, true)
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}
}
