package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/device"
)

// A rank never exits with steps that no checkpoint has. Whatever is about to end it, such as its
// program's error or a stop while a peer is gone, it first asks the launcher for an emergency
// generation. There the live ranks synchronise as after any loss, save, and do not train.

var (
	// errInterrupted ends a session that was asked to stop and is not about to complete a step.
	errInterrupted = errors.New("was interrupted for a checkpoint")
	// errEmergencyOver ends an emergency generation that has saved what could be saved.
	errEmergencyOver = fmt.Errorf("the emergency checkpoint is over: %w", errSuperseded)
)

// emergency is a process's part in emergency checkpoints.
type emergency struct {
	possible bool         // the job keeps checkpoints, and its launcher forms emergency generations
	fallback string       // the folder for a checkpoint that its own does not take; "" for none
	fellBack bool         // this rank has published a checkpoint there
	failure  error        // what the rank exits with after the checkpoint; nil while it trains
	since    time.Time    // when that failure occurred
	covered  atomic.Int64 // the step that needs no further attempt to save it
	writing  atomic.Bool  // the ranks are writing a checkpoint that they wait for
	running  sync.Mutex   // held while Run lasts
}

// enter marks the start of Run, and returns a function that marks its end.
func (e *emergency) enter() (leave func()) {
	if !e.possible {
		return func() {}
	}
	e.running.Lock()
	return e.running.Unlock
}

// wait returns once cancelling the program's context can no longer cost a checkpoint.
func (e *emergency) wait() { e.enter()() }

// survives reports whether the process takes part in the next generation after its session has
// ended with err.
func (p *process) survives(st *State, err error) bool {
	e := &p.emergency
	switch {
	case e.failure != nil:
		return lost(err) && !errors.Is(err, errEmergencyOver) && time.Since(e.since) < control.SavePatience
	case lost(err):
		return p.elastic && !p.fixed
	}
	return p.postpone(st, err)
}

// postpone puts off the failure err until after an emergency checkpoint, and reports whether it
// did. It does not if the state is saved already, or cannot be trusted.
func (p *process) postpone(st *State, err error) bool {
	e := &p.emergency
	st.rollBack()
	switch {
	case !e.possible || p.fixed || !st.ready || st.torn || st.gone() || st.step == 0 || int64(p.phases.steps()+st.step) == e.covered.Load():
		return false
	case device.Gone(err), errors.As(err, new(diverged)):
		return false
	case errors.As(err, new(*NonFiniteError)) && !st.finite():
		return false
	}
	e.failure, e.since = err, time.Now()
	return true
}

// panicked is a panic of the program's that waits for an emergency checkpoint.
type panicked struct {
	value any
	stack []byte
}

func (panicked) Error() string { return errPanicked.Error() }
func (panicked) Unwrap() error { return errPanicked }

// call calls the training function. If that panics between steps, where the state is whole, call returns
// a *panicked, so that the state can be saved first.
func (s *Session) call(train func(context.Context, *Session) error) (err error) {
	defer func() {
		if !s.p.emergency.possible || s.inTrain || s.applying || s.err != nil {
			return
		}
		if value := recover(); value != nil {
			err = &panicked{value, debug.Stack()}
		}
	}()
	return train(s.ctx, s)
}

// repanic continues the panic that err stands for, if any.
func repanic(err error) {
	if p, ok := errors.AsType[*panicked](err); ok {
		fmt.Fprintf(os.Stderr, "the panic below was put off to save a checkpoint; it began here:\n%s\n", p.stack)
		panic(p.value)
	}
}

// finite reports whether the tensors that this rank has in memory are free of NaN and infinity.
func (st *State) finite() bool {
	return !slices.ContainsFunc(slices.Concat(st.model, st.optimizer), func(t Tensor) bool {
		return t.Data.Type == kernels.Float32 && slices.ContainsFunc(kernels.As[float32](t.Data), func(x float32) bool {
			return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0)
		})
	})
}

// interruptForStop calls interrupt if the job was asked to stop and the ranks have not begun to save
// within half the grace period: a step may take long, or a peer may never come. It returns when
// over is closed.
func (p *process) interruptForStop(ctx context.Context, over <-chan struct{}, interrupt func()) {
	if !p.emergency.possible {
		return
	}
	select {
	case <-p.stopped:
	case <-over:
		return
	}
	if step := p.at.Load(); step != p.emergency.covered.Load() {
		p.announceSave(ctx, int(step))
	}
	look := time.NewTicker(p.grace / 2)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			if !p.emergency.writing.Load() {
				interrupt()
				return
			}
		case <-over:
			return
		}
	}
}

// announceSave tells the launcher that this rank is working toward a checkpoint of step, so that
// it is not killed meanwhile.
func (p *process) announceSave(ctx context.Context, step int) {
	if p.emergency.possible {
		p.job.Saved(ctx, control.Saved{Generation: p.gen.Load(), Step: step, Pending: p.self.ID}) // the launcher also knows the steps from reports
	}
}

// saveEmergency is all that a session of an emergency generation does. It is collective.
func (s *Session) saveEmergency() error {
	if r := s.st.roles; r != nil && s.size < r.count() {
		return errEmergencyOver // a part of the model is gone
	}
	s.beginLending()
	if err := s.synchronise(); err != nil {
		return s.fail(err)
	}
	if !s.st.inherited || s.st.gone() || s.st.step == 0 {
		return errEmergencyOver
	}
	err := s.lend()
	if err == nil {
		err = s.beginSaving()
	}
	switch {
	case err != nil:
	case s.st.Foreign != nil:
		err = s.SaveHeld()
	default:
		err = s.saveLast(s.st.after.epoch)
	}
	if err != nil && !errors.As(err, new(unsaved)) { // which the launcher has heard of
		return s.fail(err)
	}
	return errEmergencyOver
}
