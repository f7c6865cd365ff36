package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// watchResult is the outcome of waiting for the job's next generation (set of ranks): that generation, or an error.
type watchResult struct {
	gen rendezvous.Generation
	err error
}

// generation runs this rank's session in gen, one period with fixed membership, and returns the generation that
// follows. An error makes this rank exit.
func (p *process) generation(ctx context.Context, gen rendezvous.Generation, rank int, st *State,
	train func(context.Context, *Session) error,
) (rendezvous.Generation, error) {
	p.rank.Store(int64(rank))
	p.gen.Store(gen.ID)
	if !gen.Emergency {
		p.owner, p.owners = rank, len(gen.Members)
	}
	p.recorder.Enter(control.FlightHead{
		Job: p.name, Rank: rank, Size: len(gen.Members), Generation: gen.ID, Member: p.self.ID, Host: p.self.Host, PID: p.self.PID,
	}, &p.doing)
	// An emergency checkpoint must outlive the program's context, whose cancellation may have ended training.
	lasting := ctx
	if p.emergency.possible {
		lasting = context.WithoutCancel(ctx)
	}
	if p.emergency.failure != nil {
		ctx = lasting
	}
	watch, endWatch := context.WithCancelCause(lasting)
	work, interrupt := context.WithCancelCause(ctx)
	end := func(cause error) {
		endWatch(cause)
		interrupt(cause)
	}
	next := make(chan watchResult, 1)
	planned, over := make(chan struct{}), make(chan struct{})
	var following rendezvous.Generation // valid once planned is closed
	go func() {
		g, err := p.job.Watch(watch, gen.ID)
		if err == nil && g.Planned && g.ID == gen.ID+1 {
			following = g
			close(planned)
			p.awaitStep(watch, over)
		}
		next <- watchResult{g, err}
		if err == nil {
			err = errSuperseded
		}
		end(err)
	}()
	var watching sync.WaitGroup
	if !gen.Emergency {
		watching.Go(func() { p.interruptForStop(watch, over, func() { interrupt(errInterrupted) }) })
	}
	err := p.emergency.failure // a failed rank does not train again
	joins := err == nil || gen.Emergency
	if joins {
		err = p.session(work, gen, rank, st, train, planned, &following)
	}
	close(over)
	watching.Wait()
	switch {
	case err == nil: // the launcher decides whether another generation follows
		w := <-next
		if following.Done { // the planned generation never started
			w.gen = following
		}
		return w.gen, w.err
	case !joins || p.survives(st, err):
		return p.rejoin(ctx, watch, end, gen, st, err, next)
	}
	end(err)
	<-next
	return gen, cmp.Or(p.emergency.failure, err)
}

// rejoin waits for the generation that follows gen, after this rank's session in gen has ended with err. A
// goroutine that the caller started is already watching for that generation. The arguments watch and end are that
// goroutine's context and cancel function, and the channel next receives its result.
func (p *process) rejoin(ctx, watch context.Context, end context.CancelCauseFunc, gen rendezvous.Generation,
	st *State, err error, next <-chan watchResult,
) (rendezvous.Generation, error) {
	p.doing.Stay(steptime.Waits) // from here on, this rank is waiting for late ranks
	// A rank that saw the failure directly reports it first, because it has more detail.
	peer, explained := brokenPeer(err, gen.Members), deathNews
	if peer == "" {
		explained += hearsayNews
	}
	var again restartError
	if errors.As(err, &again) || p.emergency.failure != nil && !gen.Emergency {
		explained = 0 // no rank has died, so do not wait for such a notice
	}
	unexplained := time.NewTimer(explained)
	defer unexplained.Stop()
	if errors.Is(err, errEmergencyOver) {
		unexplained.Stop() // the rank that requested it exits, which starts the next generation
	}
	within := rejoinTimeout + p.patience
	tooLate := make(chan struct{})
	late := awake.AfterFunc(within, func() { close(tooLate) })
	defer late.Stop()
	stopped, cancelled := p.stopped, ctx.Done()
	if errors.Is(err, errPlanned) || p.emergency.failure != nil {
		stopped = nil // the next generation saves a checkpoint
	}
	if p.emergency.failure != nil || !p.emergency.possible {
		cancelled = nil // the watch either outlives ctx on purpose or ends with it
	}
	giveUp := func(err error) (rendezvous.Generation, error) {
		end(err)
		<-next
		return gen, cmp.Or(p.emergency.failure, err)
	}
	for {
		select {
		case w := <-next:
			if w.err != nil {
				w.err = cmp.Or(p.emergency.failure, fmt.Errorf("%w, after: %w", w.err, err))
			}
			return w.gen, w.err
		case <-stopped:
			failure := fmt.Errorf("%w, after: %w", ErrStopped, err)
			if !p.postpone(st, failure) {
				return giveUp(failure)
			}
			stopped, cancelled = nil, nil
			unexplained.Reset(0)
		case <-cancelled:
			if !p.postpone(st, context.Cause(ctx)) {
				return giveUp(context.Cause(ctx))
			}
			stopped, cancelled = nil, nil
			unexplained.Reset(0)
		case <-unexplained.C:
			// No rank has died, so this rank has to request a new generation.
			s := control.Stranded{
				Member: p.self.ID, Generation: gen.ID, Detail: err.Error(), Why: again.why,
				Peer: peer, Damaged: corruptLink(err, p.self.ID, gen.Members),
			}
			if p.emergency.failure != nil {
				s.Unsaved = p.phases.steps() + st.step
			}
			p.job.Stranded(watch, s)
		case <-tooLate:
			return giveUp(fmt.Errorf("no new generation within %v after: %w", within, err))
		}
	}
}

// awaitStep delays a planned resize until the current step has ended, however long that takes.
//
// It returns early if this rank has been blocked on its peers for a long time. The step may then be waiting for a
// hung rank that the resize removes, and nothing else would detect that hang.
func (p *process) awaitStep(ctx context.Context, over <-chan struct{}) {
	look := time.NewTicker(plannedLook)
	defer look.Stop()
	bound := control.StallWorks * p.stall
	if p.heldShards() != nil { // the hung rank may hold the only copy of a shard
		bound += control.StallOnlyCopy * p.stall
	}
	for {
		select {
		case <-over:
			return
		case <-ctx.Done():
			return
		case <-look.C:
			if what, since := p.doing.Get(); p.stall > 0 && what == control.Waits && since >= bound {
				return
			}
		}
	}
}
