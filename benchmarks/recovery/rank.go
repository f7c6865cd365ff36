package main

import (
	"context"
	"flag"
	"os"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// rank runs one rank of the measured job, which trains a model of a given size.
func rank(args []string) {
	bytes := flag.Int64("bytes", 100e6, "total size of the parameters and the momentum")
	os.Args = append(os.Args[:1], args...)
	worker.Main(func(ctx context.Context) error {
		n := int(max(*bytes, 8) / 8) // 4 bytes each for the weight and its momentum
		state := &worker.State{Model: &block{weights: make([]float32, n)}, Optimizer: &optimizer.SGD{Momentum: 0.9}, Rate: worker.Constant(0.01)}
		return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Samples: 1 << 16, Batch: 64, Epochs: 1000, Seed: 1}) {
				if _, err := s.Train(step, func(sample int, inputs ...[]float32) error {
					inputs[0][0] = float32(sample%16) / 16
					return nil
				}); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// block is a trivial model with one weight vector of configurable size. Training moves every weight toward the mean
// of the samples.
type block struct {
	weights      []float32
	gradient     []float32 // the worker's send buffer
	inputs, mask []float32
}

func (b *block) Params() []worker.Tensor {
	return []worker.Tensor{{Name: "weights", Shape: []int{len(b.weights)}, Data: kernels.Of(b.weights)}}
}

func (b *block) BackwardOrder() []int { return []int{0} }

func (b *block) BindGradients(grads [][]float32) {
	b.gradient = nil
	if grads != nil {
		b.gradient = grads[0]
	}
}

func (b *block) Compile(rows int) error {
	b.inputs, b.mask = make([]float32, rows), make([]float32, rows)
	return nil
}

func (b *block) Rows() int { return len(b.mask) }

func (b *block) Inputs() []worker.Tensor {
	return []worker.Tensor{{Name: "samples", Shape: []int{len(b.inputs), 1}, Data: kernels.Of(b.inputs)}}
}

func (b *block) Mask() []float32 { return b.mask }

func (b *block) Backward(ready func(param int, grad []float32)) (loss float64, err error) {
	var sum, weight float32
	for i, x := range b.inputs {
		sum += b.mask[i] * x
		weight += b.mask[i]
	}
	for i, w := range b.weights {
		b.gradient[i] = weight*w - sum
	}
	loss = float64(b.gradient[0]) * float64(b.gradient[0])
	ready(0, b.gradient)
	return loss, nil
}

func (b *block) Forward() (worker.Tensor, error) {
	return worker.Tensor{Name: "outputs", Shape: []int{len(b.inputs), 1}, Data: kernels.Of(b.inputs)}, nil
}
