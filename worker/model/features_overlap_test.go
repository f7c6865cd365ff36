package model_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/collective/transport/faulty"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// Without shared memory, the rows of the next step are prefetched while this step's buckets are all-reduced. The two
// must not share a lane, on which the ranks would start them in different orders.
func TestPrefetchedRowsOverlapWithBuckets(t *testing.T) {
	r := &featureRun{featureJob: featureJob{features: "Divided", ranks: 3, epochs: 1}, values: map[measurement][]float64{}}
	r.job = seattest.Job{Ranks: r.ranks, Heard: r.heard, Main: func(ctx context.Context) error {
		at, _ := seat.Of(ctx)
		at.Fabric = faulty.Wrap(at.Fabric, faulty.Plan{Seed: uint64(at.Self.Slot), Delay: time.Millisecond})
		return r.main(seat.With(ctx, at))
	}}
	want := referenceFor(t, r.featureJob)
	synctest.Test(t, func(t *testing.T) {
		if err := r.job.Run(); err != nil {
			t.Fatal(err)
		}
	})
	if err := errors.Join(r.checkValues(want, 1), r.checkWeights(want)); err != nil {
		t.Error(err)
	}
}

// withBoundNode adds a buffer that the program sets, like a gorgonia node that is bound with Let.
type withBoundNode struct {
	*model.Model
	value []float32
}

func (m withBoundNode) BoundNodes() []string { return []string{"node"} }

func (m withBoundNode) Buffers() []worker.Tensor {
	return append(slices.Clip(m.Model.Buffers()), worker.Tensor{Name: "node", Shape: []int{1}, Data: kernels.Of(m.value)})
}

// A rank that is restored from a second copy gets the value that the program has given to a bound node.
func TestBoundNodeIsRestoredFromSecondCopy(t *testing.T) {
	job := seattest.Job{Ranks: 2, Heard: func(j *seattest.Job, r control.Report) {
		if r.Step == killStep && j.Generation() == 1 {
			j.Kill(1)
		}
	}}
	job.Main = func(ctx context.Context) error {
		c := featureSet("Stages+SecondCopy").config()
		net, _ := c.net() // fails only with LoRA
		inner, err := model.Of(net)
		if err != nil {
			return err
		}
		m := withBoundNode{inner, []float32{0}}
		c.Model, c.Optimizer, c.Rate = m, &optimizer.AdamW{}, func(int, int) float64 { return 0.01 }
		return worker.Run(ctx, &c.State, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Data: featureData, Batch: featureBatch, Epochs: 2}) {
				if step.Number == 0 {
					m.value[0] = 7
				}
				if m.value[0] != 7 {
					return fmt.Errorf("rank %d, step %d: the node is %v, want 7", s.Rank(), step.Number+1, m.value[0])
				}
				if _, err := s.Train(step); err != nil {
					return err
				}
			}
			return s.Err()
		})
	}
	synctest.Test(t, func(t *testing.T) {
		if err := job.Run(); err != nil {
			t.Error(err)
		}
	})
}
