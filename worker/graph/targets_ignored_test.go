package graph

import (
	"context"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

// Samples without a target must not change a step, whatever is done to the graph.
func TestAGraphsLossIsTheMeanOverTargetsThatCount(t *testing.T) {
	build := func(g *G.ExprGraph, rows int) (Net, error) {
		s, x := &stack{g: g}, Input(g, "x", rows, 4)
		y := G.NewVector(g, G.Int, G.WithName("y"), G.WithShape(rows))
		out := s.dense("c", s.dense("b", s.dense("a", x, 4), 4), 3)
		losses, err := Apply(op.CrossEntropyIndex{}, out, y)
		return Net{Inputs: G.Nodes{x, y}, Params: s.params, Losses: losses, Outputs: out}, err
	}
	read := func(sample int, inputs ...[]float32) error {
		inputs[1][0] = float32(2 - sample)
		return ramps(0).Row(sample, inputs[0])
	}
	step := func(ranks, samples int, options worker.State) (results []float32) {
		job := &seattest.Job{Ranks: ranks, Main: func(ctx context.Context) error {
			m, err := New(build)
			if err != nil {
				return err
			}
			st := options
			st.Model, st.Optimizer, st.Rate = m, &optimizer.SGD{}, worker.Constant(1)
			return worker.Run(ctx, &st, func(_ context.Context, s *worker.Session) (err error) {
				var loss float64
				for step := range s.Steps(worker.Sampler{Samples: samples, Batch: samples, Epochs: 1}) {
					loss, err = s.Train(step, read)
				}
				if s.Rank() == 0 {
					results = []float32{float32(loss)}
					for _, x := range s.Trained() {
						results = slices.Concat(results, kernels.As[float32](x.Data))
					}
				}
				return err
			})
		}}
		succeeds(t, job.Run())
		return results
	}
	want := step(1, 3, worker.State{})
	sameRun(t, step(2, 7, worker.State{Recompute: true, Accumulate: 4}), want)
	sameRun(t, step(2, 7, worker.State{Stages: 2}), want)
}
