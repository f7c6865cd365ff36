package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/device"
)

// A rank never exits with steps that are in no checkpoint. Before it exits for any reason, such as a program error
// or a stop while a peer is missing, it requests an emergency generation from the launcher. In that generation the
// surviving ranks synchronize as after any failure, save a checkpoint, and do not train.

var (
	// errInterrupted ends a session that was asked to stop and will not complete a step soon.
	errInterrupted = errors.New("was interrupted for a checkpoint")
	// errEmergencyOver ends an emergency generation once the ranks have saved what they could. In such a generation
	// the ranks do not train. They only save a checkpoint, because one of them is about to exit.
	errEmergencyOver = fmt.Errorf("the emergency checkpoint is over: %w", errSuperseded)
)

// emergency holds a process's state for emergency checkpoints, which save the unsaved steps before a failing or
// stopped rank exits.
type emergency struct {
	possible bool         // checkpoints are enabled and the launcher supports emergency generations
	fallback string       // directory to use if the checkpoint directory fails; "" for none
	fellBack bool         // this rank has published a checkpoint in fallback
	failure  error        // the error to exit with after the checkpoint; nil while training
	since    time.Time    // when that failure occurred
	covered  atomic.Int64 // the last step for which no further save needs to be attempted
	writing  atomic.Bool  // the ranks are writing a blocking checkpoint
	empty    atomic.Bool  // this rank replaces one with private state, and has not completed a step
	orphaned atomic.Bool  // this rank saves without the launcher
	running  sync.Mutex   // held during Run
}

// enter marks the start of a call to [Run], and returns a function that marks its end. In between, emergency.wait
// blocks. enter does nothing if emergency checkpoints are disabled.
func (e *emergency) enter() (leave func()) {
	if !e.possible {
		return func() {}
	}
	e.running.Lock()
	return e.running.Unlock
}

// wait blocks until any current call to [Run] has returned, if emergency checkpoints are enabled. After that,
// canceling the program's context cannot lose a checkpoint.
func (e *emergency) wait() { e.enter()() }

// survives reports whether the process should join the job's next generation (set of ranks), rather than exit,
// after its session ended with err. It may join only to save an emergency checkpoint (see postpone).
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

// postpone defers the failure err until after an emergency checkpoint, and reports whether it did so. It returns
// false if the state is already saved or may be corrupt.
func (p *process) postpone(st *State, err error) bool {
	e := &p.emergency
	st.rollBack()
	switch {
	case !e.possible || p.fixed || !st.ready || st.torn || st.incomplete != "" || st.step == 0 || int64(p.phases.steps()+st.step) == e.covered.Load():
		return false
	case !st.trustedAfter(err):
		return false
	}
	e.failure, e.since = err, time.Now()
	return true
}

// trustedAfter reports whether the state may be saved after a session has ended with err.
func (st *State) trustedAfter(err error) bool {
	if errors.As(err, new(*NonFiniteError)) && !st.finite() {
		return false
	}
	return !device.Gone(err) && !errors.As(err, new(diverged))
}

// finite reports whether the tensors that this rank has in memory are free of NaN and infinity.
func (st *State) finite() bool {
	tensors := slices.Concat(st.model, st.optimizer)
	if st.sharded() {
		tensors = append(tensors, publicTensors(st.store.Held())...)
	}
	return !slices.ContainsFunc(tensors, func(t Tensor) bool {
		return t.Data.Type == kernels.Float32 && slices.ContainsFunc(kernels.As[float32](t.Data), func(x float32) bool {
			return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0)
		})
	})
}

// interruptForStop calls interrupt if the job was asked to stop and the ranks have not started saving within half
// the grace period. That happens if a step is long or a peer never arrives. It returns when over is closed.
func (p *process) interruptForStop(ctx context.Context, over <-chan struct{}, interrupt func()) {
	if !p.emergency.possible {
		return
	}
	select {
	case <-p.stopped:
	case <-over:
		return
	}
	if step := p.at.Load(); step != p.emergency.covered.Load() && !p.emergency.empty.Load() {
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

// announceSave notifies the launcher that this rank is working on a checkpoint of step, so that the rank is not
// killed meanwhile.
func (p *process) announceSave(ctx context.Context, step int) {
	if p.emergency.possible {
		p.job.Saved(ctx, control.Saved{Generation: p.gen.Load(), Step: step, Pending: p.self.ID}) // the launcher also knows the steps from reports
	}
}

// saveEmergency synchronizes the ranks' state and saves a checkpoint. It runs instead of the training function in
// an emergency generation, which a rank requests when it is about to exit. It returns errEmergencyOver unless
// another error ends the session. It is collective.
func (s *Session) saveEmergency() error {
	if s.size < s.st.coordinates() {
		return errEmergencyOver // part of the model is lost
	}
	if err := s.recoverState(); errors.Is(err, errEmergencyOver) {
		return err
	} else if err != nil {
		return s.fail(err)
	}
	if s.st.incomplete != "" || s.st.step == 0 {
		return errEmergencyOver
	}
	err := s.saving.begin()
	if err == nil {
		err = s.saving.saveNow()
	}
	if err != nil && !errors.As(err, new(unsaved)) { // an unsaved error was already reported to the launcher
		return s.fail(err)
	}
	return errEmergencyOver
}
