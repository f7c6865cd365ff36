package worker

import (
	"context"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

// withNode is a model with one bound node.
type withNode struct {
	Model
	value   []float32
	batches []int // from SetBatchSize
}

func (m *withNode) Buffers() []Tensor {
	return []Tensor{{Name: "node", Shape: []int{1}, Data: kernels.Of(m.value)}}
}
func (m *withNode) Observed() []float32      { return nil }
func (m *withNode) Absorb([]float32, int)    {}
func (m *withNode) BoundNodes() []string     { return []string{"node"} }
func (m *withNode) SetBatchSize(samples int) { m.batches = append(m.batches, samples) }

// A job can resume from a checkpoint that lacks its bound nodes. Their values then come from rank 0, and are not
// averaged.
func TestBoundNodesMayBeMissingFromACheckpoint(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Resume: true}
	data := newWaves(10, 5)
	train := func(r *Rank, st *State, epochs int, each func()) error {
		st.Average = 0.9
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 10, Batch: 6, Epochs: epochs, Seed: 1}) {
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
				each()
			}
			return s.Err()
		})
	}
	errs, _ := RunCluster(t, 1, saves, func(r *Rank) error { return train(r, regress(0), 1, func() {}) }, nil)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	errs, _ = RunCluster(t, 2, saves, func(r *Rank) error {
		st := regress(r.Slot)
		m := &withNode{Model: st.Model, value: []float32{float32(r.Slot + 1)}}
		st.Model = m
		if err := train(r, st, 2, func() { m.value[0] += 10 }); err != nil {
			return err
		}
		averaged := kernels.As[float32](st.average[len(st.average)-1].Data)[0]
		if m.value[0] != 21 || averaged != 21 || !slices.Equal(m.batches, []int{6, 4}) {
			t.Errorf("slot %d: the node is %v, or %v among the averaged weights, after batches of %v: want 21 after 6 and 4",
				r.Slot, m.value[0], averaged, m.batches)
		}
		return nil
	}, nil)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
}
