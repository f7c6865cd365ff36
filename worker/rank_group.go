package worker

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// A rankGroup is one rank's connection to the other ranks of a generation. The parts of a Session share it. They
// return their errors, and only the Session decides whether an error ends it.
type rankGroup struct {
	ctx        context.Context // canceled when the generation ends
	gen        rendezvous.Generation
	rank, size int
	comm       *collective.Comm
	doing      *steptime.Activity
	log        func(format string, args ...any) // prints a line once for the whole job
}

// waiting sets whether this rank is blocked on other ranks, so that it is not mistaken for a stalled rank.
func (g *rankGroup) waiting(on bool) {
	if on {
		g.doing.Set(steptime.Waits)
	} else {
		g.doing.Set(steptime.Works)
	}
}

// gatherAll all-gathers own, which must have the same length on every rank. It is collective.
func gatherAll[T int64 | float32](g *rankGroup, own []T) ([]T, error) {
	g.waiting(true)
	defer g.waiting(false)
	all := make([]T, len(own)*g.size)
	err := g.comm.AllGather(kernels.Of(all), kernels.Of(own))
	return all, err
}

// broadcastBool broadcasts a boolean from rank. It is collective.
func (g *rankGroup) broadcastBool(rank int, yes bool) (bool, error) {
	said := []int64{0}
	if yes {
		said[0] = 1
	}
	g.doing.Set(steptime.Waits)
	err := g.comm.Broadcast(kernels.Of(said), rank)
	return said[0] != 0, err
}

// shareWriteError broadcasts the error message of the given rank, whose write failed, and returns it as an unsaved error on
// all ranks. own is this rank's error. It is collective.
func (g *rankGroup) shareWriteError(rank int, own error) error {
	var text string
	if rank == g.rank {
		text = own.Error()
	}
	g.doing.Set(steptime.Waits)
	text, err := transfer.Bytes(g.comm, rank, text)
	if err != nil {
		return err
	}
	if rank == g.rank {
		return unsaved{rank, own}
	}
	return unsaved{rank, errors.New(text)}
}

// firstFailure returns, on all ranks, the error of the lowest rank whose own error is not nil. It is collective.
func (g *rankGroup) firstFailure(own error) error {
	failed := []int64{0} // the world size minus the lowest failed rank
	if own != nil {
		failed[0] = int64(g.size - g.rank)
	}
	if err := g.comm.AllReduce(kernels.Of(failed), kernels.Max); err != nil || failed[0] == 0 {
		return err
	}
	return g.shareWriteError(g.size-int(failed[0]), own)
}

// progressed restarts the stall timer of a rank that waits for a long transfer.
func (g *rankGroup) progressed() { g.doing.Set(steptime.Waits) }

// localRanks returns the number of ranks on this host.
func (g *rankGroup) localRanks() int { return onHost(g.gen.Members, g.gen.Members[g.rank].Host) }

// superseded returns an error once the session can no longer complete steps, because a newer generation has begun,
// the launcher is lost, or a request to stop the job has interrupted the session.
func (g *rankGroup) superseded() error {
	if g.ctx.Err() == nil {
		return nil
	}
	switch cause := context.Cause(g.ctx); {
	case errors.Is(cause, errInterrupted):
		return errInterrupted
	case errors.Is(cause, control.ErrLost):
		return cause
	case g.size > 1 && errors.Is(cause, errSuperseded):
		return errSuperseded
	}
	return nil
}
