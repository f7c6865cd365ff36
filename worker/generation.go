package worker

import (
	"context"
	"errors"
	"fmt"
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
	session, end := context.WithCancelCause(ctx)
	next := make(chan watchResult, 1)
	planned, over := make(chan struct{}), make(chan struct{})
	var following rendezvous.Generation // once planned is closed
	go func() {
		g, err := p.job.Watch(session, gen.ID)
		if err == nil && g.Planned && g.ID == gen.ID+1 {
			following = g
			close(planned)
			p.unlessHeldUp(session, over)
		}
		next <- watchResult{g, err}
		if err == nil {
			err = errSuperseded
		}
		end(err)
	}()
	err := p.session(session, gen, rank, st, train, planned, &following)
	close(over)
	if err != nil && !(p.elastic && !p.fixed && lost(err)) {
		end(err)
		<-next
		return gen, err
	}
	// Finished or lost: what comes next is not this rank's to decide.
	if err == nil {
		w := <-next
		if following.Done { // the generation between never began
			w.gen = following
		}
		return w.gen, w.err
	}
	p.doing.stay(waits) // whoever is late for the next generation is waited for since now
	// Who has seen it speaks before who was told, and says more.
	peer, explained := broken(err, gen.Members), deathNews
	if peer == "" {
		explained += hearsayNews
	}
	var again restartError
	if errors.As(err, &again) {
		explained = 0 // it takes no death to explain this
	}
	unexplained := time.NewTimer(explained)
	defer unexplained.Stop()
	within := rejoinTimeout + p.patience
	tooLate := make(chan struct{})
	late := awake.AfterFunc(within, func() { close(tooLate) })
	defer late.Stop()
	stopped := p.stopped
	if errors.Is(err, errPlanned) {
		stopped = nil // the next generation is known, and stops with a checkpoint
	}
	for {
		select {
		case w := <-next:
			if w.err != nil {
				w.err = fmt.Errorf("%w, after: %w", w.err, err)
			}
			return w.gen, w.err
		case <-stopped:
			end(ErrStopped)
			<-next
			return gen, fmt.Errorf("%w, after: %w", ErrStopped, err)
		case <-unexplained.C:
			// Nobody has died: it takes this rank's word to connect anew.
			p.job.Stranded(session, control.Stranded{Member: p.self.ID, Generation: gen.ID, Detail: err.Error(), Why: again.why, Peer: peer, Damaged: damaged(err, p.self.ID, gen.Members)})
		case <-tooLate:
			end(err)
			<-next
			return gen, fmt.Errorf("no new generation within %v after: %w", within, err)
		}
	}
}

// unlessHeldUp returns when the step under way is over, after which a planned generation begins:
// it may take as long as it takes. A rank that it waits for may hang, and not be part of that
// generation, so that nobody else looks after it.
func (p *process) unlessHeldUp(ctx context.Context, over <-chan struct{}) {
	look := time.NewTicker(plannedLook)
	defer look.Stop()
	for {
		select {
		case <-over:
			return
		case <-ctx.Done():
			return
		case <-look.C:
			if what, since := p.doing.get(); p.stall > 0 && what == control.Waits && since >= control.StallWorks*p.stall {
				return
			}
		}
	}
}
