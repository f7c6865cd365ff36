package worker

import (
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

// shardCensus collects the shards that ranks report in their heartbeats.
type shardCensus struct {
	mu   sync.Mutex
	held map[*process][]control.Shard
}

func (c *shardCensus) add(p *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held[p] = p.heldShards()
}

// copies samples the state at 100 points, and returns the number of ranks that hold each point.
func (c *shardCensus) copies() []int {
	n := make([]int, 100)
	for _, shards := range c.held {
		for i := range n {
			at := float64(i) / 100
			if slices.ContainsFunc(shards, func(s control.Shard) bool { return s.From <= at && at < s.To }) {
				n[i]++
			}
		}
	}
	return n
}

func TestHeartbeatsNameEveryCopy(t *testing.T) {
	roles := func(ranks int) func(*shardCensus) {
		return func(c *shardCensus) {
			tallyInParts(t, ranks, control.Guards{}, -1, func(s *Session, _ *tally) { c.add(s.p) })
		}
	}
	fitted := func(ranks int, as func(*State)) func(*shardCensus) {
		return func(c *shardCensus) {
			fitAs(t, ranks, Sampler{Samples: 40, Batch: 20, Epochs: 1}, control.Checkpointing{}, as, func(r *Rank, _ Step) { c.add(r.P) }, nil)
		}
	}
	for name, c := range map[string]struct {
		train       func(*shardCensus)
		least, most int
	}{
		"replicas name nothing":            {fitted(3, func(*State) {}), 0, 0},
		"roles":                            {roles(2), 1, 1},
		"roles and a spare":                {roles(3), 1, 2},
		"roles with data-parallel peers":   {roles(4), 2, 2},
		"a sharded optimizer":              {fitted(5, shardOptimizer), 2, 2},
		"too few ranks to shard optimizer": {fitted(2, shardOptimizer), 2, 2},
	} {
		census := &shardCensus{held: map[*process][]control.Shard{}}
		c.train(census)
		if n := census.copies(); slices.Min(n) != c.least || slices.Max(n) != c.most {
			t.Errorf("%s: %d to %d copies, want %d to %d: %v", name, slices.Min(n), slices.Max(n), c.least, c.most, census.held)
		}
	}
}
