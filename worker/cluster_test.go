package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Cluster runs the ranks of a job as goroutines in a test, and acts as their launcher. It uses the real training
// loop, rendezvous and collectives over an in-process fabric.
type Cluster struct {
	t       testing.TB
	size    int
	network *inproc.Network
	store   *rendezvous.Memory
	run     string
	saves   control.Checkpointing
	train   func(r *Rank) error
	ranks   sync.WaitGroup

	mu       sync.Mutex
	current  rendezvous.Generation
	seen     map[string]rendezvous.Sighting
	live     map[int]*Rank // by slot
	started  int
	finished map[string]bool
	why      string // the reasons for all generations, one per line
	errs     []error
	said     []string
	saved    []control.Saved

	failedSaves []control.Saved
}

// Rank is one incarnation of a rank's process.
type Rank struct {
	Slot    int
	Ctx     context.Context
	P       *process
	Hear    func(control.Report) // receives this rank's reports; set before Run
	cluster *Cluster
	kill    context.CancelCauseFunc
	fabric  *inproc.Fabric
	dead    bool
}

// RunCluster starts size ranks, each calling train (which calls Rank.Run), and returns their errors once all have
// exited. meddle, if not nil, runs meanwhile and may kill ranks.
func RunCluster(t testing.TB, size int, saves control.Checkpointing, train func(r *Rank) error, meddle func(c *Cluster)) ([]error, *Cluster) {
	t.Helper()
	c := &Cluster{
		t: t, size: size, network: inproc.NewNetwork(), store: rendezvous.NewMemory(), run: strings.ToLower(rand.Text()[:12]), saves: saves, train: train,
		seen: map[string]rendezvous.Sighting{}, live: map[int]*Rank{}, finished: map[string]bool{},
	}
	c.mu.Lock()
	for slot := range size {
		c.start(slot)
	}
	c.mu.Unlock()
	if meddle != nil {
		meddle(c)
	}
	c.ranks.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.errs, c
}

// Run is like worker.Run, for this rank.
func (r *Rank) Run(st *State, train func(ctx context.Context, s *Session) error) error {
	return r.P.run(r.Ctx, st, train)
}

func (c *Cluster) start(slot int) {
	c.started++
	id := fmt.Sprintf("%d.%d", slot, c.started)
	ctx, kill := context.WithCancelCause(context.Background())
	fabric := c.network.Fabric(id)
	r := &Rank{Slot: slot, Ctx: ctx, cluster: c, kill: kill, fabric: fabric}
	r.P = (&process{
		name: "test", mark: c.run, job: clusterJob{c, r}, fabric: fabric, elastic: true, saves: c.saves,
		self: rendezvous.Member{ID: id, Host: "h", Addr: id, Slot: slot},
	}).start()
	c.live[slot] = r
	c.ranks.Go(func() {
		err := c.train(r)
		c.mu.Lock()
		if err != nil && !r.dead {
			c.errs = append(c.errs, fmt.Errorf("slot %d: %w", slot, err))
		}
		c.mu.Unlock()
		kill(nil)
		r.P.close(context.Background())
	})
}

// Kill kills the rank in a slot as kill -9 would, and starts a replacement.
func (c *Cluster) Kill(slot int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lose(slot)
	c.decide()
}

// lose is like Kill, but does not decide on the next generation. The caller must hold c.mu.
func (c *Cluster) lose(slot int) {
	r := c.live[slot]
	if r == nil || r.dead || c.current.Done {
		return
	}
	r.dead = true
	r.fabric.Kill()
	r.kill(fmt.Errorf("killed"))
	c.seen[r.P.self.ID] = rendezvous.Sighting{Member: r.P.self, By: "agent", State: rendezvous.Dead, Since: time.Now()}
	c.start(slot)
}

// killAll kills all ranks simultaneously. The caller must hold c.mu.
func (c *Cluster) killAll() {
	for slot := range c.size {
		c.lose(slot)
	}
	c.decide()
}

// savedNow returns the checkpoints reported so far.
func (c *Cluster) savedNow() []control.Saved {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.saved)
}

// decide commits a new generation if one is needed, as the launcher does after every event.
func (c *Cluster) decide() {
	var seen []rendezvous.Sighting
	for _, s := range c.seen {
		seen = append(seen, s)
	}
	next, why, ok := rendezvous.Next(c.current, seen, time.Now(), rendezvous.Policy{Min: c.size, Max: c.size})
	if ok {
		c.why += why + "\n"
		c.commit(next)
	}
}

func (c *Cluster) commit(next rendezvous.Generation) {
	if err := c.store.Commit(context.Background(), c.current.ID, next); err != nil {
		c.t.Errorf("commit: %v", err)
		return
	}
	c.current = next
	c.finished = map[string]bool{}
}

// Generation returns the number of the newest committed generation.
func (c *Cluster) Generation() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current.ID
}

// clusterJob is a rank's connection to its Cluster. Messages from a dead rank are dropped.
type clusterJob struct {
	c *Cluster
	r *Rank
}

func (j clusterJob) heard(do func()) error {
	j.c.mu.Lock()
	defer j.c.mu.Unlock()
	if !j.r.dead {
		do()
	}
	return nil
}

func (j clusterJob) Register(_ context.Context, m rendezvous.Member) error {
	return j.heard(func() {
		j.c.seen[m.ID] = rendezvous.Sighting{Member: m, By: m.ID, State: rendezvous.Registered, Since: time.Now()}
		j.c.decide()
	})
}

func (j clusterJob) Finish(_ context.Context, f control.Finish) error {
	return j.heard(func() {
		if f.Generation != j.c.current.ID {
			return
		}
		j.c.finished[f.Member] = true
		if len(j.c.finished) == j.c.size {
			j.c.commit(rendezvous.Generation{ID: j.c.current.ID + 1, Members: j.c.current.Members, Done: true})
		}
	})
}

func (j clusterJob) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	return j.c.store.Watch(ctx, after)
}

func (j clusterJob) Saved(_ context.Context, s control.Saved) error {
	return j.heard(func() {
		if s.Error != "" {
			j.c.failedSaves = append(j.c.failedSaves, s)
		} else {
			j.c.saved = append(j.c.saved, s)
		}
	})
}

func (j clusterJob) Stranded(_ context.Context, s control.Stranded) error {
	return j.heard(func() {
		if len(j.c.errs) > 0 { // a rank has failed, so the job has failed
			j.r.kill(errors.New("another rank has failed"))
			return
		}
		sighting := j.c.seen[s.Member]
		sighting.Stranded = s.Generation
		if s.Why != "" {
			j.c.why += s.Why + "\n"
		}
		j.c.seen[s.Member] = sighting
		j.c.decide()
	})
}

func (j clusterJob) Say(_ context.Context, line string) error {
	return j.heard(func() { j.c.said = append(j.c.said, line) })
}

func (j clusterJob) Report(r control.Report) error {
	if j.r.Hear != nil {
		j.r.Hear(r)
	}
	return nil
}

func (j clusterJob) Fail(context.Context, control.Failure) error { return nil }
func (j clusterJob) Commands() <-chan control.Command            { return nil }
func (j clusterJob) Close() error                                { return nil }
