package worker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

func shardOptimizer(st *State) { st.ShardOptimizer = true }

// stops holds the steps before which all ranks wait for each other, and for the test to inject a fault.
type stops map[int]stop

type stop struct{ there, over chan struct{} }

func newStops(size int, steps ...int) stops {
	all := stops{}
	for _, step := range steps {
		all[step] = stop{make(chan struct{}, size), make(chan struct{})}
	}
	return all
}

// before blocks a rank before a step that is a stop, until the test releases it.
func (all stops) before(_ *Rank, step Step) {
	if s, ok := all[step.Number]; ok {
		select {
		case s.there <- struct{}{}:
			<-s.over
		case <-s.over:
		}
	}
}

// at waits until all ranks have reached a step, calls meddle, and then releases the ranks.
func (all stops) at(step int, meddle func()) {
	s := all[step]
	for range cap(s.there) {
		<-s.there
	}
	meddle()
	close(s.over)
}

// TestShardedFollowsWhole trains with sharded optimizer state, with and without losing ranks. The results must
// match those of unsharded training, bit for bit if no rank is lost.
func TestShardedFollowsWhole(t *testing.T) {
	testsize.Long(t)
	p := Sampler{Samples: 600, Batch: 20, Epochs: 6, Seed: 4} // 180 steps
	lostAt := []int{40, 80, 120}
	for _, size := range []int{1, 2, 3, 4, 7} {
		whole, want := fit(t, size, p, 1, nil)
		for kills := range len(lostAt) + 1 {
			t.Run(fmt.Sprintf("%d ranks, %d lost", size, kills), func(t *testing.T) {
				r := rand.New(rand.NewPCG(uint64(size), uint64(kills)))
				stops := newStops(size, lostAt[:kills]...)
				got, weights := fitAs(t, size, p, control.Checkpointing{}, shardOptimizer, stops.before, func(c *Cluster, _ *ledger) {
					for _, step := range lostAt[:kills] {
						stops.at(step, func() { c.Kill(r.IntN(size)) })
					}
				})
				got.check(t, p)
				near(t, got, whole, 1e-4)
				sameBits(t, weights, size)
				if kills == 0 {
					weights[size] = want[0]
					sameBits(t, weights, size+1)
				}
			})
		}
	}
}

// TestBothWithAPartAreLost simultaneously kills the only two ranks that hold an optimizer shard. All ranks must
// roll back to the newest checkpoint, and report why.
func TestBothWithAPartAreLost(t *testing.T) {
	const lostAt = 50
	p := Sampler{Samples: 600, Batch: 20, Epochs: 4, Seed: 4} // 120 steps
	whole, _ := fit(t, 4, p, 1, nil)
	var c *Cluster
	stops := newStops(4, lostAt)
	got, weights := fitAs(t, 4, p, control.Checkpointing{Dir: t.TempDir(), Every: 10, Keep: 3}, shardOptimizer, func(r *Rank, step Step) {
		idle(r) // ensures that a checkpoint exists by then
		stops.before(r, step)
	}, func(cluster *Cluster, _ *ledger) {
		c = cluster
		stops.at(lostAt, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.lose(0)
			c.lose(2) // the second holder of rank 0's shards
			c.decide()
		})
	})
	near(t, got, whole, 1e-4)
	sameBits(t, weights, 4)
	if said := strings.Join(c.said, "\n"); !strings.Contains(said, "resumed from ") {
		t.Errorf("nobody said that a checkpoint was read:\n%s", said)
	}
	if !strings.Contains(c.why, "lost with the ranks that held it: all ranks roll back to the latest checkpoint") {
		t.Errorf("the generations say\n%s", c.why)
	}
}

// TestCheckpointsAreTheSame resumes an unsharded job's checkpoint with optimizer sharding on more ranks, and then
// resumes again without sharding.
func TestCheckpointsAreTheSame(t *testing.T) {
	p := Sampler{Samples: 200, Batch: 20, Epochs: 6, Seed: 8} // 60 steps
	want, _ := fit(t, 2, p, 1, nil)
	data, got, dir := newWaves(p.Samples, 5), newLedger(), t.TempDir()
	for k, run := range []struct {
		size, until int
		sharded     bool
	}{{2, 20, false}, {5, 40, true}, {3, -1, false}} {
		errs, _ := RunCluster(t, run.size, control.Checkpointing{Dir: dir, Every: 7, Keep: 3, Resume: k > 0}, func(r *Rank) error {
			r.P.elastic = false
			st := &State{Model: newRegression(5, 8, uint64(r.Slot)+1), Optimizer: &heavyBall{}, Rate: Constant(0.01), ShardOptimizer: run.sharded}
			return r.Run(st, func(_ context.Context, s *Session) error {
				for step := range s.Steps(p) {
					if step.Number == run.until {
						r.P.stop()
					}
					if _, err := got.train(s, step, data.row); err != nil {
						return err
					}
				}
				return nil
			})
		}, nil)
		if run.until < 0 && len(errs) > 0 || run.until >= 0 && (len(errs) != run.size || !errors.Is(errs[0], ErrStopped)) {
			t.Fatalf("run %d: %v", k, errs)
		}
	}
	near(t, got, want, 1e-4)
}

// A job that has no steps left needs no optimizer state, so it must finish with its trained weights.
func TestFinishedJobOutlivesItsOptimizerState(t *testing.T) {
	p := Sampler{Samples: 200, Batch: 20, Epochs: 1, Seed: 4}
	_, want := fit(t, 4, p, 1, nil)
	data, finished := newWaves(p.Samples, 5), newStops(4, 0)
	var mu sync.Mutex
	weights := map[int][]float32{4: want[0]}
	errs, _ := RunCluster(t, 4, control.Checkpointing{}, func(r *Rank) error {
		m := newRegression(5, 8, uint64(r.Slot)+1)
		return r.Run(&State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(0.01), ShardOptimizer: true}, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if s.Generation() > 1 && !step.Again {
					return fmt.Errorf("step %d is trained again", step.Number)
				}
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
			}
			finished.before(r, Step{})
			if _, err := s.Mean(0, 1); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			weights[s.Rank()] = slices.Concat(m.w1, m.w2)
			return nil
		})
	}, func(c *Cluster) {
		finished.at(0, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.lose(0)
			c.lose(2)
			c.decide()
		})
	})
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	sameBits(t, weights, 5)
}
