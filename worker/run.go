package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Timeouts for waiting on other ranks.
const (
	meshTimeout   = 30 * time.Second // for the ranks of a committed generation to connect
	rejoinTimeout = 2 * time.Minute  // for the next generation, after a loss
	plannedLook   = time.Second      // poll interval for the step before a planned generation
	deathNews     = time.Second      // for a notice of a rank's death that explains a lost connection
	hearsayNews   = deathNews / 2    // extra delay, so that a rank that saw the failure directly reports it first
	endNews       = 10 * time.Second // for the other ranks to finish, before this one begins a planned generation
)

// errSuperseded ends a session whose generation is no longer the current one.
var errSuperseded = errors.New("the next generation has begun")

// errPlanned ends a session for a planned resize, after a step that all of its ranks have completed.
var errPlanned = fmt.Errorf("the job is being resized: %w", errSuperseded)

// ErrReleased means that the job was scaled down and continues without this process. The training function should
// return it. The process then exits successfully.
var ErrReleased = errors.New("this rank is no longer needed")

// ErrFenced means that the job replaced this process and continued without it. The process must exit.
var ErrFenced = errors.New("this rank was replaced while it was unresponsive")

// Run joins the job and calls train. Whenever the set of ranks changes, a new generation begins and Run calls train
// again. It finishes when train returns nil on every rank:
//
//	register → generation → connect → newest state to all → train → finish
//	              ↑_______________ a rank was lost __________|
//
// If the process was not started by a launcher, it runs as a job with one rank. A nil st means an empty State.
//
// Under Main, Run may be called several times. Each call is a phase of the job, such as pretraining, fine-tuning,
// or one fold of a cross-validation. All ranks must make the same calls.
func Run(ctx context.Context, st *State, train func(ctx context.Context, s *Session) error) error {
	p, ok := ctx.Value(processKey{}).(*process)
	if ok {
		return p.run(ctx, st, train)
	}
	var err error
	if at, ok := seat.Of(ctx); ok {
		p = (&process{name: at.Name, mark: at.Name, job: at.Job, fabric: at.Fabric, self: at.Self, saves: at.Saves, elastic: true}).start()
		p.guards = at.Guards
		if at.CUDADriver != "" {
			p.device = control.Device{Kind: control.DeviceCUDA, Number: -1, NoFallback: true}
			p.assignment.Driver, p.assignment.Say = at.CUDADriver, p.say
		}
	} else if p, err = fromEnvironment(ctx, false, fromStep); err != nil {
		return err
	}
	err = p.run(ctx, st, train)
	return errors.Join(err, p.close(ctx))
}

// run implements one call to Run: it trains st with the other ranks, or replays the call if the job has already
// finished it.
func (p *process) run(ctx context.Context, st *State, train func(context.Context, *Session) error) error {
	if st == nil {
		st = &State{}
	}
	defer p.emergency.enter()()
	if p.planning != nil && p.planning.of == nil {
		return p.plan(ctx, st, train)
	}
	if err := p.enterPhase(st); err != nil {
		return err
	}
	var err error
	if !p.phases.behind() {
		err = p.join(ctx, st, train)
		repanic(err)
	}
	if err == nil && p.phases.behind() {
		err = p.replay(ctx, st, train)
	}
	p.phases.leave(st, err)
	if e, ok := errors.AsType[paused](err); ok && e.kind() == control.KindMaxSteps {
		p.fail(ctx, err) // the job succeeds regardless of what the program does with the error
	}
	return err
}

// join registers with the job and takes part in its generations until the current call to Run (phase) has finished.
// It returns early if the job turns out to have finished this phase already.
func (p *process) join(ctx context.Context, st *State, train func(context.Context, *Session) error) (err error) {
	if err := p.checkState(st); err != nil {
		return err
	}
	if err := cmp.Or(p.checkForeign(st), st.prepare()); err != nil {
		return err
	}
	if err := p.connect(st.Network); err != nil {
		return err
	}
	if err := p.openDevice(st); err != nil {
		return err
	}
	p.buckets = gradsync.NewPool(p.fabric)
	defer func() {
		p.assignment.RecordFailure(err)
		e := errors.Join(st.unshare(), p.closeDevice(st), p.buckets.Close())
		if err == nil {
			err = e
		}
	}()
	defer p.prefault(st)()
	p.self.Least = 0
	if st.coordinates() > 1 {
		p.self.Least = st.coordinates()
	}
	gen := p.next
	p.self.Phase = p.phases.at
	if gen.Done {
		p.self.After = gen.ID
	}
	if err := p.job.Register(ctx, p.self); err != nil {
		return fmt.Errorf("joining the job: %w", err)
	}
	if gen.ID == 0 || gen.Done {
		gen, err = p.await(ctx, gen.ID)
	}
	for {
		if err != nil {
			return fmt.Errorf("waiting for generation %d: %w", gen.ID+1, err)
		}
		p.next = gen
		rank, ranked := gen.Rank(p.self.ID)
		switch member := p.member > 0; {
		case (!ranked || gen.Done) && p.emergency.failure != nil:
			return p.emergency.failure
		// This rank is also released if all ranks finished before the first step of the planned generation.
		case !ranked && member && (gen.Planned || gen.Done && gen.ID == p.member+1):
			return ErrReleased
		case !ranked && member:
			return ErrFenced
		case !ranked && gen.Done:
			return ErrReleased // a spare must not run the code after Run
		case gen.Done && p.phases.last == nil:
			return BadInput(errors.New("the job has finished its worker.Run already: for several phases, call Run with the context that worker.Main passes"))
		case gen.Done, p.phases.behind():
			return nil
		case !ranked:
			gen, err = p.await(ctx, gen.ID)
			continue
		}
		if err := p.claimDevice(st); err != nil {
			p.rank.Store(int64(rank))
			p.gen.Store(gen.ID)
			return err
		}
		p.useCores(onHost(gen.Members, p.self.Host))
		if implements[Replicated](st.Foreign) && len(gen.Members) > 1 {
			p.reserveProcForNetwork()
		}
		p.member = gen.ID
		last := gen
		if gen, err = p.generation(ctx, last, rank, st, train); err != nil {
			p.saveOrphaned(ctx, last, st, err)
			return err
		}
	}
}

// prefault faults in the pages of the state and gradients while a joining process waits for other ranks. The
// returned function stops it.
func (p *process) prefault(st *State) (end func()) {
	if st.Model == nil || st.placement != nil || st.coordinates() > 1 || st.ShardParameters {
		return func() {}
	}
	var state [][]byte
	for _, t := range st.all {
		if !st.host.Shares(tensor.Tensor(t)) {
			state = append(state, t.Data.Bytes)
		}
	}
	over := make(chan struct{})
	p.buckets.Reserve(bucketBytes(st), over)
	var there sync.WaitGroup
	there.Go(func() { gradsync.Prefault(state, over) })
	return func() {
		close(over)
		there.Wait()
	}
}

// await waits for the next generation in a process that is not a member of the current one. A stop request ends the
// wait immediately.
func (p *process) await(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-p.stopped:
			cancel(ErrStopped)
		case <-ctx.Done():
		}
	}()
	return p.job.Watch(ctx, after)
}
