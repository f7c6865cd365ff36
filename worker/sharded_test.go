package worker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// shardedOf3 enables optimizer sharding for jobs with 3 or more ranks.
func shardedOf3(st *State) { st.ShardOptimizer, st.least = true, 3 }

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
				got, weights := fitAs(t, size, p, control.Checkpointing{}, shardedOf3, stops.before, func(c *Cluster, _ *ledger) {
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
	got, weights := fitAs(t, 4, p, control.Checkpointing{Dir: t.TempDir(), Every: 10, Keep: 3}, shardedOf3, func(r *Rank, step Step) {
		idle(r) // ensures that a checkpoint exists by then
		stops.before(r, step)
	}, func(cluster *Cluster, _ *ledger) {
		c = cluster
		stops.at(lostAt, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.lose(0)
			c.lose(backupRanks(make([]int, 4))[0])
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
			st := &State{Model: newRegression(5, 8, uint64(r.Slot)+1), Optimizer: &heavyBall{}, Rate: Constant(0.01), ShardOptimizer: run.sharded, least: 3}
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

// TestWhoIsBehindKeepsWhatItHas has three ranks that each hold all optimizer shards. One rank applies a step that
// the other two have not, and is lost before they receive it.
func TestWhoIsBehindKeepsWhatItHas(t *testing.T) {
	collectivetest.Run(t, 3, func(t testing.TB, rank int, c *collective.Comm) {
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(1), ShardOptimizer: true}
		if err := st.prepare(); err != nil {
			t.Error(err)
		}
		for _, x := range []struct {
			behind bool
			want   []byte // two shards per rank
		}{{rank > 0, []byte{1, 1, 0, 0, 0, 0}}, {false, []byte{1, 1, 1, 1, 1, 1}}} {
			if has, err := st.sharded.settle(c, true, x.behind); err != nil || !slices.Equal(has.has, x.want) {
				t.Errorf("rank %d, behind %v: the ranks have %v, want %v: %v", rank, x.behind, has.has, x.want, err)
			}
		}
	})
}

// TestNewerParametersHaveNoOlderMemory covers a rank that receives the parameters of a step that it missed. Another
// rank is lost before the matching optimizer state arrives, so the rank must drop its outdated optimizer state.
func TestNewerParametersHaveNoOlderMemory(t *testing.T) {
	collectivetest.Run(t, 3, func(t testing.TB, rank int, c *collective.Comm) {
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(1), ShardOptimizer: true}
		if err := st.prepare(); err != nil {
			t.Fatal(err)
		}
		missed := rank == 2
		has, err := st.sharded.settle(c, true, missed)
		if err != nil {
			t.Fatal(err)
		}
		if rank == 0 { // a mismatched collective makes the exchange fail on all ranks
			if c.Barrier() == nil {
				t.Error("the others took part in a barrier")
			}
			return
		}
		if err := st.sharded.spread(c, has, 1); err == nil {
			t.Error("the exchange ended well")
		}
		for i, p := range st.sharded.parts {
			if kept := p.optimizer != nil; kept == missed {
				t.Errorf("it has the memory for parameter %d: %v", i, kept)
			}
		}
	})
}

func TestDivision(t *testing.T) {
	for _, x := range []struct{ hosts, beside []int }{
		{[]int{0}, []int{0}},
		{[]int{0, 0}, []int{1, 0}},
		{[]int{0, 1}, []int{1, 0}},
		{[]int{0, 0, 0}, []int{1, 2, 0}},
		{[]int{0, 0, 1, 1, 2}, []int{2, 3, 4, 0, 1}},
		{[]int{0, 1, 0, 1}, []int{1, 0, 3, 2}},
	} {
		if got := backupRanks(x.hosts); !slices.Equal(got, x.beside) {
			t.Errorf("ranks on hosts %v are paired with %v, want %v", x.hosts, got, x.beside)
		}
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		hosts, sizes := make([]int, 1+r.IntN(12)), make([]int, 1+r.IntN(20))
		count := map[int]int{}
		for i := range hosts {
			hosts[i] = r.IntN(4)
			count[hosts[i]]++
		}
		total, most := 0, 0
		for i := range sizes {
			sizes[i] = 1 + r.IntN(1000)
			total += sizes[i]
			most = max(most, sizes[i])
		}
		order := r.Perm(len(sizes))
		owner, second := divide(sizes, order, hosts)
		has := make([]int, len(hosts))
		last := 0
		for _, i := range order {
			if owner[i] < last {
				t.Fatalf("owners %v in the order %v go back", owner, order)
			}
			last = owner[i]
			has[owner[i]] += sizes[i]
			if len(hosts) > 1 && second[i] == owner[i] {
				t.Fatalf("both copies of part %d are on rank %d of %d", i, owner[i], len(hosts))
			}
			if 2*count[hosts[owner[i]]] <= len(hosts) && hosts[owner[i]] == hosts[second[i]] {
				t.Fatalf("both copies of part %d are on host %d of %v", i, hosts[owner[i]], hosts)
			}
		}
		if got := slices.Max(has); got > total/len(hosts)+most+1 {
			t.Fatalf("a rank of %d has %d of %d, where the largest part is %d", len(hosts), got, total, most)
		}
	}
}
