package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker"
)

// look copies what the last run of train has seen.
func (b *batch) look(seen []float32) error {
	for _, l := range b.Learn {
		from, err := b.train.Read(l.Wanted)
		if err != nil {
			return fmt.Errorf("what is learnt from: %w", err)
		}
		copy(seen[:l.Size], from)
		seen = seen[l.Size:]
	}
	return nil
}

// Buffers are the tensors that are learnt without gradients.
func (m *Model) Buffers() []worker.Tensor {
	m.fill()
	return copied(m.states)
}

// Observed is what the last Backward has seen of all that states are learnt from.
func (m *Model) Observed() []float32 { return m.seen }

// Absorb updates the states by what was seen of so many samples.
func (m *Model) Absorb(sum []float32, samples int) {
	for _, l := range m.batch.Learn {
		l.Update(l.States, sum[:l.Size], samples)
		sum = sum[l.Size:]
	}
}
