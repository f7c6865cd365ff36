package worker

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
)

// counted is a fabric that tracks its live allocations.
type counted struct {
	transport.Fabric
	mu    sync.Mutex
	live  map[*byte]int
	calls int
	bad   error
}

func (c *counted) Alloc(bytes int) ([]byte, error) {
	p, err := c.Fabric.Alloc(bytes)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live[&p[0]] = len(p)
	c.calls++
	return p, err
}

func (c *counted) Free(p []byte) error {
	c.mu.Lock()
	if c.live[&p[0]] != len(p) {
		c.bad = errors.New("freed what Alloc did not return so")
	}
	delete(c.live, &p[0])
	c.mu.Unlock()
	return c.Fabric.Free(p)
}

// Sessions free their buckets however they end, so memory use does not grow with the number of generations.
func TestBucketsAreFreed(t *testing.T) {
	const kills = 20
	p := Sampler{Samples: 64, Batch: 16, Epochs: 100, Seed: 1}
	data := newWaves(p.Samples, 5)
	var mu sync.Mutex
	var all []*counted
	l := newLedger()
	errs, cluster := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
		c := &counted{Fabric: r.P.fabric, live: map[*byte]int{}}
		r.P.fabric = c
		mu.Lock()
		all = append(all, c)
		mu.Unlock()
		m := newRegression(5, 8, 1)
		st := &State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(0.01), BucketBytes: 64}
		return r.Run(st, func(_ context.Context, s *Session) error {
			// The second loop starts where the first one ended.
			for range 2 {
				for step := range s.Steps(p) {
					if _, err := l.train(s, step, data.row); err != nil {
						return err
					}
				}
			}
			return s.Err()
		})
	}, func(c *Cluster) {
		for kill := range kills {
			<-l.done
			c.Kill(kill % 3)
		}
	})
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	if gen := cluster.Generation(); gen < 3 {
		t.Errorf("only %d generations", gen)
	}
	for i, c := range all {
		if c.bad != nil || len(c.live) > 0 {
			t.Errorf("process %d: %d buckets of %d are left: %v", i, len(c.live), c.calls, c.bad)
		}
	}
}
