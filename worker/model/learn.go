package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker"
)

// readStatistics copies the batch statistics of the last training pass into seen.
func (b *batch) readStatistics(seen []float32) error {
	for _, l := range b.Learn {
		from, err := b.train.Read(l.Wanted)
		if err != nil {
			return fmt.Errorf("reading batch statistics: %w", err)
		}
		copy(seen[:l.Size], from)
		seen = seen[l.Size:]
	}
	return nil
}

// Buffers returns the tensors that get no gradients, such as batch norm running statistics and frozen parameters.
func (m *Model) Buffers() []worker.Tensor {
	m.fill()
	return copied(m.states)
}

// Observed returns the batch statistics of the last Backward call, from which Absorb updates the buffers.
func (m *Model) Observed() []float32 { return m.seen }

// Absorb updates the buffers from batch statistics. The argument sum is the sum of Observed over the given number
// of samples.
func (m *Model) Absorb(sum []float32, samples int) {
	for _, l := range m.batch.Learn {
		l.Update(l.States, sum[:l.Size], samples)
		sum = sum[l.Size:]
	}
}
