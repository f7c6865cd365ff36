package rank

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/python/group"
	"github.com/gorun-ml/gorun/worker"
)

// A Generation is a rank's handle on one generation of the job, a period with fixed membership. It is valid from
// [Rank.Next] until [Rank.Leave]. It holds the process groups that the rank belongs to, each identified by a
// number. Group 0 contains all ranks. Each group runs one operation at a time.
type Generation struct {
	ctx     context.Context // canceled when the generation ends
	session *worker.Session
	state   *state
	groups  sync.Map // *collective.Comm by number
}

// Session returns the generation's worker session.
func (g *Generation) Session() *worker.Session { return g.session }

// Err returns the error that ended this period of fixed membership, such as the loss of a rank, or nil if it has
// not ended.
func (g *Generation) Err() error { return cmp.Or(g.session.Err(), g.session.Comm().Err()) }

// Check returns an error if g has been canceled or its communicator has failed. It lets a rank notice a failure
// while it is blocked outside gorun's operations, for example in NCCL. Unlike Err, it may be called from any
// goroutine.
func (g *Generation) Check() error { return cmp.Or(context.Cause(g.ctx), g.session.Comm().Err()) }

// Group creates a group of the given ranks, identified by number. All of those ranks must call it.
func (g *Generation) Group(number int, ranks []int) error {
	g.session.Waiting(true)
	defer g.session.Waiting(false)
	comm, err := g.session.Comm().Sub(ranks)
	if err == nil {
		g.groups.Store(number, comm)
	}
	return err
}

// Ungroup closes the connections of the process group with the given number. It does nothing if there is no such
// group.
func (g *Generation) Ungroup(number int) error {
	if comm, ok := g.groups.LoadAndDelete(number); ok {
		return comm.(*collective.Comm).Close()
	}
	return nil
}

func (g *Generation) closeGroups() (err error) {
	for number := range g.groups.Range {
		err = errors.Join(err, g.Ungroup(number.(int)))
	}
	return err
}

// Comm returns the communicator of a group.
func (g *Generation) Comm(number int) (*collective.Comm, error) {
	if number == 0 {
		return g.session.Comm(), nil
	}
	comm, ok := g.groups.Load(number)
	if !ok {
		return nil, fmt.Errorf("this rank is not in group %d", number)
	}
	return comm.(*collective.Comm), nil
}

// Do runs the collective operation c on comm. The string about describes the operation. The ranks first compare
// their descriptions, and all get a [Disagreement] error if they differ. An empty string skips that check, for the
// later phases of an operation that has already passed it. In an AllGather with DstCounts, each rank contributes
// the number of elements given there.
func (g *Generation) Do(comm *collective.Comm, about string, c group.Call) error {
	g.session.Waiting(true)
	defer g.session.Waiting(false)
	if about != "" {
		if _, err := agree(comm, about, intentOf(about, c)); err != nil || c.Kind == group.Barrier {
			return err
		}
	}
	if c.Kind == group.AllGather && c.DstCounts != nil {
		return comm.AllGatherV(c.Dst, c.DstCounts, c.Src)
	}
	return c.Run(comm)
}

// Hold registers a snapshot of the program's training state, from which checkpoints are written. table is a JSON
// list of the snapshot's tensors (see [Stored]). Their memory must not change until the next snapshot. An empty
// table withdraws the snapshot.
func (g *Generation) Hold(table []byte) { g.state.hold(g.session.StepsDone(), table) }

// EndStep completes a training step, after checking that all ranks are at the end of a step. If the program took a
// snapshot of its state in this step, table lists its tensors as for [Generation.Hold]. Otherwise table is nil.
func (g *Generation) EndStep(o worker.Outcome, table []byte) error {
	if o.Snapshot = table != nil; o.Snapshot {
		g.state.hold(g.session.StepsDone()+1, table)
	}
	return g.session.EndStep(o, func() error {
		const about = "the end of a step (commit, report or the optimizer's next)"
		_, err := agree(g.session.Comm(), about, intentOf(about, group.Call{Kind: endOfStep}))
		return err
	})
}

// Idle is called by a rank that has run out of data. It contributes zeros to the other ranks' all-reduces until all
// ranks are idle, and returns the rank that became idle last.
func (g *Generation) Idle() (last int, err error) {
	s, comm := g.session, g.session.Comm()
	defer s.Waiting(false)
	var zeros []byte
	for served := 0; ; served++ {
		s.Waiting(true)
		all, err := agree(comm, "join, which takes part in sums and averages only", idling())
		switch {
		case errors.As(err, new(Disagreement)): // the active ranks raise the error
			continue
		case err != nil:
		case all == idling():
			latest := []int64{-1}
			if served == 0 {
				latest[0] = int64(comm.Rank())
			}
			err := comm.AllReduce(kernels.Of(latest), kernels.Max)
			return int(latest[0]), err
		case all.kind() == endOfStep:
			err = s.EndStep(worker.Outcome{}, func() error { return nil })
		case all.kind() == group.AllReduce:
			zeros = append(zeros[:0], make([]byte, all[intentBytes])...)
			err = comm.AllReduce(kernels.Vector{Type: kernels.Type(all[intentType]), Bytes: zeros}, kernels.Op(all[intentOp]))
		}
		if err != nil {
			return 0, err
		}
	}
}
