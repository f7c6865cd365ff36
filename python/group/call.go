package group

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// Kind is an operation of a group.
type Kind int

// The operations. What they do to Dst and Src is said by the methods of collective.Comm that have
// their names; those of one vector take Dst.
const (
	AllReduce Kind = iota
	Reduce
	Broadcast
	AllGather
	Gather
	Scatter
	ReduceScatter
	AllToAllV
	Barrier
)

// Call is an operation with all that it needs.
type Call struct {
	Kind      Kind
	Dst, Src  kernels.Vector
	Op        kernels.Op
	Root      int
	DstCounts []int // elements by rank, for AllToAllV
	SrcCounts []int
}

// Do runs an operation. One that fails ends the group: all later ones return its error.
func (g *Group) Do(c Call) error {
	g.begin()
	defer g.begun.Store(0)
	return c.Run(g.comm)
}

// Run runs the operation on a communicator.
func (c Call) Run(comm *collective.Comm) error {
	switch c.Kind {
	case AllReduce:
		return comm.AllReduce(c.Dst, c.Op)
	case Reduce:
		return comm.Reduce(c.Dst, c.Op, c.Root)
	case Broadcast:
		return comm.Broadcast(c.Dst, c.Root)
	case AllGather:
		return comm.AllGather(c.Dst, c.Src)
	case Gather:
		return comm.Gather(c.Dst, c.Src, c.Root)
	case Scatter:
		return comm.Scatter(c.Dst, c.Src, c.Root)
	case ReduceScatter:
		return comm.ReduceScatter(c.Dst, c.Src, c.Op)
	case AllToAllV:
		return comm.AllToAllV(c.Dst, c.DstCounts, c.Src, c.SrcCounts)
	case Barrier:
		return comm.Barrier()
	}
	return fmt.Errorf("there is no operation %d", c.Kind)
}

func (g *Group) begin() { g.begun.Store(int64(time.Since(g.joined)) + 1) }

// Patience is how long an operation may take.
func (g *Group) Patience() time.Duration { return time.Duration(g.patience.Load()) }

// SetPatience changes how long an operation may take, once the group has joined.
func (g *Group) SetPatience(d time.Duration) {
	g.patience.Store(int64(d))
	g.look.Reset(max(d/16, time.Millisecond))
}

// watch ends the mesh where an operation takes too long. A timer for each would cost more than a short
// operation does.
func (g *Group) watch() {
	defer g.look.Stop()
	for {
		select {
		case <-g.left:
			return
		case <-g.look.C:
		}
		if begun := g.begun.Load(); begun != 0 && time.Since(g.joined)-time.Duration(begun) > g.Patience() {
			g.Abort(fmt.Errorf("an operation has not ended within %v: some ranks don't take part", g.Patience()))
			return
		}
	}
}
