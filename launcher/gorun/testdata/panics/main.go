// Panics trains a small model, and panics in one of the places where gorun calls a program's code.
package main

import (
	"context"
	"flag"
	"sync/atomic"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	place  = flag.String("in", "", "row, prefetch, layer, notes or optimizer")
	stages = flag.Int("stages", 1, "number of pipeline stages")
	fsdp   = flag.Bool("fsdp", false, "shard the parameters")

	steps atomic.Int64
)

func fault(in string) {
	if in == *place && steps.Load() >= 20 {
		panic("broken " + in)
	}
}

type set struct{ place string }

func (set) Len() int { return 1600 }

func (s set) Row(i int, in ...[]float32) error {
	fault(s.place)
	in[0][0], in[1][0] = float32(i%7)/7, float32(i%7)
	return nil
}

// identity is a custom layer and its operator.
type identity struct{ op.Copy }

func (l identity) Apply(b *nn.Builder, x nn.Value) nn.Value { return b.Op(l, x) }

func (l identity) Run(c *op.Call) {
	fault("layer")
	l.Copy.Run(c)
}

type brokenOptimizer struct{ worker.Optimizer }

func (o brokenOptimizer) Step(rate float64, params, grads []worker.Tensor) error {
	fault("optimizer")
	return o.Optimizer.Step(rate, params, grads)
}

func notes() map[string]string {
	fault("notes")
	return nil
}

func train(_ context.Context, s *worker.Session) error {
	sampler := worker.Sampler{Data: set{"prefetch"}, Batch: 16, Epochs: 1, Seed: 1}
	var read []worker.Row
	if *place == "row" {
		sampler.Data, sampler.Samples, read = nil, set{}.Len(), []worker.Row{set{"row"}.Row}
	}
	for step := range s.Steps(sampler) {
		steps.Store(int64(step.Number))
		if _, err := s.Train(step, read...); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	worker.Main(func(ctx context.Context) error {
		layers := nn.Sequential{nn.Linear{Out: 8}, nn.ReLU{}, identity{}, nn.Linear{Out: 1}}
		m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: layers, Loss: nn.SquaredError{}, Seed: 1})
		if err != nil {
			return err
		}
		state := &worker.State{
			Model: m, Optimizer: &optimizer.Adam{}, Rate: worker.Constant(0.01),
			Stages: *stages, ShardParameters: *fsdp, Notes: notes,
		}
		if *place == "optimizer" {
			state.Optimizer = brokenOptimizer{state.Optimizer}
		}
		return worker.Run(ctx, state, train)
	})
}
