package main

import (
	"math/rand/v2"
	"slices"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

const (
	distinctBatches = 8
	batchesPerEpoch = 600 // as in MNIST with batches of 100
)

// samples is a synthetic data set that repeats after distinctBatches batches.
type samples struct {
	batch, width    int
	inputs, targets []float32 // targets are one-hot
}

func newSamples(m model) samples {
	random, rows := rand.New(rand.NewPCG(2, 1)), distinctBatches*m.batch
	s := samples{batch: m.batch, width: m.input.TotalSize(), targets: make([]float32, rows*classes)}
	s.inputs = normal(random, rows*s.width, 1)
	for row := range rows {
		s.targets[row*classes+random.IntN(classes)] = 1
	}
	return s
}

// Len returns the number of samples per epoch.
func (s samples) Len() int { return batchesPerEpoch * s.batch }

// Row copies the input and the target of a sample.
func (s samples) Row(sample int, inputs ...[]float32) error {
	row := sample % (distinctBatches * s.batch)
	copy(inputs[0], s.inputs[row*s.width:])
	copy(inputs[1], s.targets[row*classes:])
	return nil
}

// batchesFor splits values into tensors that can be bound to input.
func batchesFor(input *G.Node, values []float32) (batches []*tensor.Dense) {
	for batch := range slices.Chunk(values, input.Shape().TotalSize()) {
		batches = append(batches, newTensor(input.Dtype(), input.Shape(), batch))
	}
	return batches
}

func normal(random *rand.Rand, n int, deviation float64) []float32 {
	values := make([]float32, n)
	for i := range values {
		values[i] = float32(random.NormFloat64() * deviation)
	}
	return values
}

func newTensor(dtype tensor.Dtype, shape tensor.Shape, values []float32) *tensor.Dense {
	if dtype == tensor.Float32 {
		return tensor.New(tensor.WithShape(shape...), tensor.WithBacking(values))
	}
	wide := make([]float64, len(values))
	for i, v := range values {
		wide[i] = float64(v)
	}
	return tensor.New(tensor.WithShape(shape...), tensor.WithBacking(wide))
}
