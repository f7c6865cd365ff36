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
	g.begun.Store(int64(time.Since(g.joined)) + 1)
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

// watch ends the mesh where an operation takes too long. A timer for each would cost more than a short
// operation does.
func (g *Group) watch() {
	look := time.NewTicker(max(g.c.Patience/16, time.Millisecond))
	defer look.Stop()
	for {
		select {
		case <-g.left:
			return
		case <-look.C:
		}
		if begun := g.begun.Load(); begun != 0 && time.Since(g.joined)-time.Duration(begun) > g.c.Patience {
			_ = g.mesh.Close(fmt.Errorf("an operation has not ended within %v: some ranks don't take part", g.c.Patience)) // Do says so
			return
		}
	}
}
