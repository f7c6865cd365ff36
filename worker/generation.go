package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/awake"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// watchResult is what a watch for the next generation came back with.
type watchResult struct {
	gen rendezvous.Generation
	err error
}

// generation lives through one generation and returns the one that follows it. An error
// ends this rank.
func (p *process) generation(ctx context.Context, gen rendezvous.Generation, rank int, st *State, train func(context.Context, *Session) error) (rendezvous.Generation, error) {
	p.rank.Store(int64(rank))
	p.gen.Store(gen.ID)
	p.recorder.enter(p, gen, rank)
	// An emergency checkpoint outlives the program's context, which may be what has ended the training.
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
	var following rendezvous.Generation // once planned is closed
	go func() {
		g, err := p.job.Watch(watch, gen.ID)
		if err == nil && g.Planned && g.ID == gen.ID+1 {
			following = g
			close(planned)
			p.unlessHeldUp(watch, over)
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
	err := p.emergency.failure // a rank that has failed trains no more
	joins := err == nil || gen.Emergency
	if joins {
		err = p.session(work, gen, rank, st, train, planned, &following)
	}
	close(over)
	watching.Wait()
	switch {
	case err == nil: // what comes next is not this rank's to decide
		w := <-next
		if following.Done { // the generation between never began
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

// rejoin waits for the generation after gen, whose session has ended with err. The watch for that
// generation runs under watch, is cancelled by end, and sends its result to next.
func (p *process) rejoin(ctx, watch context.Context, end context.CancelCauseFunc, gen rendezvous.Generation, st *State, err error, next <-chan watchResult) (rendezvous.Generation, error) {
	p.doing.stay(waits) // whoever is late for the next generation is waited for since now
	// Who has seen it speaks before who was told, and says more.
	peer, explained := broken(err, gen.Members), deathNews
	if peer == "" {
		explained += hearsayNews
	}
	var again restartError
	if errors.As(err, &again) || p.emergency.failure != nil && !gen.Emergency {
		explained = 0 // it takes no death to explain this
	}
	unexplained := time.NewTimer(explained)
	defer unexplained.Stop()
	if errors.Is(err, errEmergencyOver) {
		unexplained.Stop() // the rank that asked for it exits, and that explains it
	}
	within := rejoinTimeout + p.patience
	tooLate := make(chan struct{})
	late := awake.AfterFunc(within, func() { close(tooLate) })
	defer late.Stop()
	stopped, cancelled := p.stopped, ctx.Done()
	if errors.Is(err, errPlanned) || p.emergency.failure != nil {
		stopped = nil // the next generation saves
	}
	if p.emergency.failure != nil || !p.emergency.possible {
		cancelled = nil // the watch outlives ctx in the one case, and ends with it in the other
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
			// Nobody has died: it takes this rank's word to connect anew.
			s := control.Stranded{Member: p.self.ID, Generation: gen.ID, Detail: err.Error(), Why: again.why, Peer: peer, Damaged: damaged(err, p.self.ID, gen.Members)}
			if p.emergency.failure != nil {
				s.Unsaved = p.phases.steps() + st.step
			}
			p.job.Stranded(watch, s)
		case <-tooLate:
			return giveUp(fmt.Errorf("no new generation within %v after: %w", within, err))
		}
	}
}

// unlessHeldUp returns when the step under way is over, after which a planned generation begins:
// it may take as long as it takes. A rank that it waits for may hang, and not be part of that
// generation, so that nobody else looks after it.
func (p *process) unlessHeldUp(ctx context.Context, over <-chan struct{}) {
	look := time.NewTicker(plannedLook)
	defer look.Stop()
	bound := control.StallWorks * p.stall
	if p.heldShards() != nil { // that rank may have the only copy of a shard to hand over
		bound += control.StallOnlyCopy * p.stall
	}
	for {
		select {
		case <-over:
			return
		case <-ctx.Done():
			return
		case <-look.C:
			if what, since := p.doing.get(); p.stall > 0 && what == control.Waits && since >= bound {
				return
			}
		}
	}
}
