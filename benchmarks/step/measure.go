package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// options holds the flag values.
type options struct {
	model string
	batch int // global batch size
	steps int
	pool  int // number of distinct batches
	rate  float64
	wire  string // the type that gradients are sent in; "" means float32
	shard bool   // shard the optimizer state
	tf32  bool
	half  bool // multiply in bfloat16
}

// wires maps each value of the -wire flag to the element type in which gradients are sent.
var wires = map[string]kernels.Type{
	"": kernels.Float32, "float32": kernels.Float32,
	"float16": kernels.Float16, "bfloat16": kernels.BFloat16, "block8": kernels.Block8,
}

// prepare makes the model and its samples.
func (o options) prepare() (*worker.State, *samples, error) {
	m, ok := models[o.model]
	if !ok {
		return nil, nil, fmt.Errorf("-model %s: want mlp, lenet, resnet18 or transformer", o.model)
	}
	wire, ok := wires[o.wire]
	if !ok {
		return nil, nil, fmt.Errorf("-wire %s: want float32, float16, bfloat16 or block8", o.wire)
	}
	if o.batch < 1 || o.steps < 1 || o.pool < 1 {
		return nil, nil, fmt.Errorf("-batch %d -steps %d -pool %d: each must be at least 1", o.batch, o.steps, o.pool)
	}
	net := m.net()
	net.Seed = 1
	model, err := model.Of(net)
	if err != nil {
		return nil, nil, err
	}
	state := &worker.State{
		Model: model, Optimizer: &optimizer.SGD{Momentum: 0.9}, Rate: worker.Constant(o.rate),
		Wire: wire, ShardOptimizer: o.shard, TF32: o.tf32, BFloat16: o.half,
	}
	return state, newSamples(net.Input, o.batch, min(o.pool, o.steps), m.sample), nil
}

// measure trains and times the steps. Each epoch has one step, so shuffling cannot change which samples a step
// uses. This program and torch_step.py therefore train on the same batches.
func (o options) measure(s *worker.Session, data *samples) (result, []float64, error) {
	took, losses := make([]time.Duration, 0, o.steps), make([]float64, 0, o.steps)
	memory := newMemory(warm(o.steps))
	for step := range s.Steps(worker.Sampler{Data: data, Batch: o.batch, Epochs: o.steps, Seed: 1}) {
		memory.before(step.Number)
		began := time.Now()
		loss, err := s.Train(step)
		if err != nil {
			return result{}, nil, err
		}
		took, losses = append(took, time.Since(began)), append(losses, loss)
	}
	if err := s.Err(); err != nil {
		return result{}, nil, err
	}
	took = took[warm(len(took)):]
	slices.Sort(took)
	r := newResult(o.model, s.Device(), s.Size(), o.batch, took, memory.each(len(took)), losses)
	r.TF32, r.BFloat16 = o.tf32, o.half
	return r, losses, nil
}

// warm returns the number of warm-up steps, which are not timed.
func warm(steps int) int { return min(steps/4, 5) }
