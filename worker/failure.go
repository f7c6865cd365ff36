package worker

import (
	"errors"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/badinput"
	"github.com/gorun-ml/gorun/worker/internal/flight"
)

// ErrStopped is returned by a Session's methods after the job was asked to stop. The training function should
// return it.
var ErrStopped = errors.New("was asked to stop")

// A NonFiniteError reports a NaN or infinity in a loss or a gradient. It is detected before the update, so every
// rank still holds the state of the previous step.
type NonFiniteError struct {
	Step int
	Rank int    // the rank on which it occurred
	What string // the loss, or the name of the gradient
	// Tried describes earlier recovery attempts that did not help. It is empty if there were none.
	Tried string
}

func (e *NonFiniteError) Error() string {
	return fmt.Sprintf("step %d: %s on rank %d is not finite; %s", e.Step, e.What, e.Rank, e.rest())
}

// clause returns the message without the rank and the words "not finite", for a caller that prints those itself.
func (e *NonFiniteError) clause() string {
	return fmt.Sprintf("%s at step %d; %s", e.What, e.Step, e.rest())
}

func (e *NonFiniteError) rest() string {
	const rest = "the step was not applied: lower the learning rate, or check the data of this step"
	if e.Tried != "" {
		return e.Tried + "; " + rest
	}
	return rest
}

// BadInput marks err as caused by the user's input, such as a flag or a file. The job then exits with status 64 and
// prints err as a single line. BadInput returns nil if err is nil.
func BadInput(err error) error { return badinput.Mark(err) }

// A disagreement is the error for ranks that differ irreparably, for example in their tensors, settings or data.
type disagreement struct {
	rank int // the rank that differs
	error
}

func (e disagreement) Unwrap() error { return e.error }

// diverged wraps the error for ranks whose training states differ irreparably. Such a state must not be saved in a
// checkpoint.
type diverged struct{ error }

func (e diverged) Unwrap() error { return e.error }

// unsaved reports that a required checkpoint could not be written. All ranks fail with it.
type unsaved struct {
	rank int // the rank whose write failed
	error
}

func (e unsaved) Unwrap() error { return e.error }

// lost reports whether this rank can recover from err by joining the job's next generation (set of ranks), as it
// can after the loss of a peer. It returns false for a GPU failure, because the rank's state is lost with the GPU.
func lost(err error) bool {
	if device.Gone(err) {
		return false
	}
	for _, e := range []error{transport.ErrLost, transport.ErrAborted, transport.ErrStale, transport.ErrCorrupt, errSuperseded, errInterrupted} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// brokenPeer returns the member ID of the peer that err says this rank lost its connection to, or could not connect
// to. It returns "" if the failure was reported by another rank, or if the peer is only late.
func brokenPeer(err error, members []rendezvous.Member) string {
	peer, ok := errors.AsType[*transport.PeerError](err)
	if !ok || !errors.Is(err, transport.ErrLost) || errors.Is(err, transport.ErrAborted) || peer.Rank < 0 || peer.Rank >= len(members) {
		return ""
	}
	return members[peer.Rank].ID
}

// corruptLink returns the two members between which data was corrupted, or nil for any other error.
func corruptLink(err error, self string, members []rendezvous.Member) []string {
	if !errors.Is(err, transport.ErrCorrupt) {
		return nil
	}
	in := func(rank int) bool { return rank >= 0 && rank < len(members) }
	if told, ok := errors.AsType[*transport.AbortError](err); ok {
		if in(told.By) && in(told.Rank) && told.By != told.Rank {
			return []string{members[told.By].ID, members[told.Rank].ID}
		}
		return nil
	}
	if peer, ok := errors.AsType[*transport.PeerError](err); ok && in(peer.Rank) {
		return []string{self, members[peer.Rank].ID}
	}
	return nil
}

// culprit returns the rank at fault for an error that all ranks fail with, or nil.
func culprit(err error) *int {
	var nonFinite *NonFiniteError
	var odd disagreement
	var failed unsaved
	switch {
	case errors.As(err, &nonFinite):
		return &nonFinite.Rank
	case errors.As(err, &failed):
		return &failed.rank
	case errors.As(err, &odd):
		return &odd.rank
	}
	return nil
}

// agreed reports whether every rank fails with err after the same operation. In that case a rank closes its
// connections without sending an abort message. Such a message could interrupt slower ranks before they have read
// that operation's data.
func agreed(err error) bool {
	return errors.Is(err, ErrStopped) || errors.Is(err, errPlanned) || errors.Is(err, errEmergencyOver) || errors.As(err, new(restartError)) ||
		errors.As(err, new(*NonFiniteError)) || errors.As(err, new(disagreement)) || errors.As(err, new(unsaved)) ||
		errors.As(err, new(lostRole)) || errors.As(err, new(tooFew))
}

// isBadInput reports whether a data set has marked err as fixable by the user.
func isBadInput(err error) bool {
	var e interface{ BadInput() bool }
	return errors.As(err, &e) && e.BadInput()
}

// classify returns the failure kind to report to the launcher for err, and the process's exit status.
func classify(err error) (control.Kind, int) {
	var nonFinite *NonFiniteError
	var pause paused
	switch {
	case errors.As(err, &pause):
		return pause.kind(), control.StatusTemporary
	case errors.Is(err, ErrStopped), errors.Is(err, errInterrupted):
		return control.KindStopped, control.StatusTemporary
	case badinput.Is(err), isBadInput(err):
		return control.KindData, control.StatusUsage
	case errors.As(err, new(disagreement)), errors.Is(err, transport.ErrMismatch), errors.Is(err, transport.ErrVersion), errors.Is(err, control.ErrDisagree):
		return control.KindMismatch, control.StatusDisagree
	case errors.As(err, &nonFinite):
		return control.KindNonFinite, 1
	case errors.Is(err, checkpoint.ErrMismatch):
		return control.KindCheckpoint, control.StatusDisagree
	case errors.As(err, new(unsaved)), errors.As(err, new(*checkpoint.IOError)),
		errors.Is(err, checkpoint.ErrDamaged), errors.Is(err, checkpoint.ErrNewer), errors.Is(err, checkpoint.ErrNone):
		return control.KindCheckpoint, control.StatusCheckpoint
	case errors.Is(err, transport.ErrAuth), errors.Is(err, control.ErrAuth):
		return control.KindError, control.StatusAuth
	case lost(err), errors.Is(err, control.ErrLost):
		return control.KindLost, control.StatusTemporary
	}
	return control.KindError, 1
}

// errPanicked is the error recorded for a training function that panicked instead of returning.
var errPanicked = errors.New("panicked")

// recordFailure writes a flight record with the last operations of a session that failed with err.
func (r *reporter) recordFailure(err error) {
	if errors.Is(err, errPanicked) || isPanic(err) {
		r.writeFlightNow(err.Error()) // synchronously, because the process is about to exit
		return
	}
	if err == nil || r.p.flight == "" || errors.Is(err, ErrStopped) || errors.Is(err, errInterrupted) ||
		errors.Is(err, errPlanned) || errors.As(err, new(preflightError)) || r.gen.Emergency {
		return
	}
	// Write in the background, so that the next generation does not wait for the disk.
	if r.p.flying.CompareAndSwap(false, true) {
		f := r.p.recorder.Session(r.comm, r.st.step, err.Error())
		r.p.joined.Go(func() {
			defer r.p.flying.Store(false)
			r.p.warnFlight(flight.Write(r.p.flight, f))
		})
	}
}

// writeFlightNow synchronously writes the session's flight record, a log of its last collectives. The argument is
// the reason for writing it, which is included in the record.
func (r *reporter) writeFlightNow(why string) {
	if r.p.flight == "" {
		return
	}
	r.p.warnFlight(flight.Write(r.p.flight, r.p.recorder.Session(r.comm, r.st.step, why)))
}

// warnFlight prints a warning if a flight record could not be written. Training does not depend on it.
func (p *process) warnFlight(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "warning: flight record: %v\n", err)
	}
}
