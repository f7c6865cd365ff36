// Package seattest is a fake launcher for ranks that run as goroutines in a test. It starts and kills ranks
// and resizes their job. The training loop, the rendezvous and the collectives are real.
package seattest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A Job is an in-process elastic job. Its methods may be called from its ranks and from the Heard callback.
type Job struct {
	OwnHosts bool // each process has its own host, so that none share memory

	Ranks int
	// Main is the program of each rank. It must pass ctx to worker.Run.
	Main   func(ctx context.Context) error
	Saves  control.Checkpointing
	Guards control.Guards // the zero value disables comparisons between ranks
	// Heard is called for each report from a live rank, on that rank's goroutine.
	Heard func(j *Job, r control.Report)

	name    string
	network *inproc.Network
	store   *rendezvous.Memory
	running sync.WaitGroup

	mu       sync.Mutex
	current  rendezvous.Generation
	all      map[string]*rank
	before   []rendezvous.Member // members of the previous generation
	finished map[uint64]int      // number of finished ranks, by generation
	stopping bool                // the ranks exit by themselves
	err      error
	said     []string
}

// A rank simulates one process of a job.
type rank struct {
	job      *Job
	self     rendezvous.Member
	fabric   *inproc.Fabric
	end      context.CancelCauseFunc
	commands chan control.Command
	gone     bool // killed or released, so its messages are ignored
}

// Run starts the ranks and waits for all of them to exit. It returns the first error from a rank that was
// neither killed nor released.
func (j *Job) Run() error {
	j.name, j.network, j.store = strings.ToLower(rand.Text()[:12]), inproc.NewNetwork(), rendezvous.NewMemory()
	j.all, j.finished = map[string]*rank{}, map[uint64]int{}
	j.mu.Lock()
	j.commit(j.filled(nil, j.Ranks), false)
	j.mu.Unlock()
	j.running.Wait()
	return j.err
}

// Kill simulates kill -9 of a rank in the current generation. Its replacement becomes the last rank.
func (j *Job) Kill(number int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.kill(number%len(j.current.Members), true)
}

// KillProcess is like Kill for the rank whose Main got ctx. Unless replace is set, the job continues with one rank
// fewer.
func (j *Job) KillProcess(ctx context.Context, replace bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	at, _ := seat.Of(ctx)
	if number, ok := j.current.Rank(at.Self.ID); ok {
		j.kill(number, replace)
	}
}

// Stop asks all ranks to save and stop after the same step, and returns when they have received the command. They
// must all be in worker.Run.
func (j *Job) Stop() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.stopping = true
	for _, m := range j.current.Members {
		j.all[m.ID].commands <- control.Command{Stop: true, Checkpoint: true}
		j.all[m.ID].commands <- control.Command{} // waits until the rank has handled the first
	}
}

func (j *Job) kill(number int, replace bool) {
	members := j.current.Members
	if j.current.Done || j.err != nil {
		return
	}
	r := j.all[members[number].ID]
	r.gone = true
	r.fabric.Kill()
	r.end(errors.New("killed"))
	rest := slices.Delete(slices.Clone(members), number, number+1)
	if replace {
		rest = j.filled(rest, len(members))
	}
	j.commit(rest, false)
}

// Resize changes the job to n ranks after the current step. If the job shrinks, the highest ranks leave.
func (j *Job) Resize(n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	members := j.current.Members
	if j.current.Done || j.err != nil {
		return
	}
	for _, m := range members[min(n, len(members)):] {
		j.all[m.ID].gone = true
	}
	j.commit(j.filled(slices.Clone(members[:min(n, len(members))]), n), true)
}

// Generation returns the ID of the newest generation.
func (j *Job) Generation() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.current.ID
}

// Said returns the output that the ranks have logged.
func (j *Job) Said() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.said)
}

// filled starts new ranks and appends them to members until there are n. It returns the extended slice.
func (j *Job) filled(members []rendezvous.Member, n int) []rendezvous.Member {
	for len(members) < n {
		id := fmt.Sprint("rank-", len(j.all))
		ctx, end := context.WithCancelCause(context.Background())
		r := &rank{job: j, self: rendezvous.Member{ID: id, Host: "h", Addr: id, Slot: len(j.all)}, fabric: j.network.Fabric(id), end: end}
		if j.OwnHosts {
			r.self.Host = id
		}
		r.commands = make(chan control.Command)
		j.all[id], members = r, append(members, r.self)
		j.running.Go(func() {
			r.ended(j.Main(seat.With(ctx, seat.Seat{Name: j.name, Job: r, Fabric: r.fabric, Self: r.self, Saves: j.Saves, Guards: j.Guards})))
		})
	}
	return members
}

func (j *Job) commit(members []rendezvous.Member, planned bool) {
	j.begin(rendezvous.Generation{ID: j.current.ID + 1, Members: members, Planned: planned})
}

func (j *Job) begin(next rendezvous.Generation) {
	if err := j.store.Commit(context.Background(), j.current.ID, next); err != nil {
		panic(err) // there is no other committer
	}
	j.current, j.before = next, j.current.Members
}

// ended handles the exit of a rank. The first failure stops the job.
func (r *rank) ended(err error) {
	r.end(nil)
	r.heard(func(j *Job) {
		if err == nil || j.err != nil {
			return
		}
		j.err = err
		if j.stopping {
			return
		}
		for _, other := range j.all {
			other.end(fmt.Errorf("another rank has failed: %w", transport.ErrClosed))
		}
	})
}

func (r *rank) heard(do func(j *Job)) {
	r.job.mu.Lock()
	defer r.job.mu.Unlock()
	if !r.gone {
		do(r.job)
	}
}

func (r *rank) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	return r.job.store.Watch(ctx, after)
}

func (r *rank) Report(report control.Report) error {
	lives := false
	r.heard(func(*Job) { lives = true })
	if lives && r.job.Heard != nil {
		r.job.Heard(r.job, report)
	}
	return nil
}

// Finish records that this rank has finished training. It completes the job once all ranks have, even if a planned
// membership change is pending.
func (r *rank) Finish(_ context.Context, f control.Finish) error {
	j := r.job
	j.mu.Lock()
	defer j.mu.Unlock()
	members := j.current.Members
	if j.current.Planned && f.Generation == j.current.ID-1 {
		members = j.before
	} else if f.Generation != j.current.ID {
		return nil
	}
	j.finished[f.Generation]++
	if j.finished[f.Generation] < len(members) {
		return nil
	}
	for _, other := range j.all {
		other.gone = !slices.Contains(members, other.self)
	}
	j.begin(rendezvous.Generation{ID: j.current.ID + 1, Members: members, Done: true})
	return nil
}

func (r *rank) Stranded(_ context.Context, s control.Stranded) error {
	r.heard(func(j *Job) {
		if s.Generation == j.current.ID && j.err == nil {
			j.commit(j.current.Members, false)
		}
	})
	return nil
}

func (r *rank) Say(_ context.Context, line string) error {
	r.heard(func(j *Job) { j.said = append(j.said, line) })
	return nil
}

func (r *rank) Register(context.Context, rendezvous.Member) error { return nil }
func (r *rank) Fail(context.Context, control.Failure) error       { return nil }
func (r *rank) Saved(context.Context, control.Saved) error        { return nil }
func (r *rank) Commands() <-chan control.Command                  { return r.commands }
func (r *rank) Close() error                                      { return nil }
