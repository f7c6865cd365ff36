package group

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// A Kind identifies a collective operation.
type Kind int

// The collective operations. Each passes Call.Dst and Call.Src to the collective.Comm method of the same name,
// which documents their meaning. Operations that take a single buffer use Call.Dst.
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

// A Call describes one collective operation and its arguments.
type Call struct {
	Kind      Kind
	Dst, Src  kernels.Vector
	Op        kernels.Op
	Root      int
	DstCounts []int // elements per rank, for AllToAllV
	SrcCounts []int
}

// Do runs a collective operation on the group. A failure is fatal to the group: all later operations return the
// same error.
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
	return fmt.Errorf("unknown operation %d", c.Kind)
}

func (g *Group) begin() { g.begun.Store(int64(time.Since(g.joined)) + 1) }

// Patience returns the timeout for each of the group's operations.
func (g *Group) Patience() time.Duration { return time.Duration(g.timeout.Load()) }

// SetPatience sets the timeout for each of the group's operations. It must be called after Join.
func (g *Group) SetPatience(d time.Duration) {
	g.timeout.Store(int64(d))
	g.ticker.Reset(max(d/16, time.Millisecond))
}

// watch aborts the group if an operation times out. It polls, because a timer per operation would cost more than a
// short operation itself.
func (g *Group) watch() {
	defer g.ticker.Stop()
	for {
		select {
		case <-g.left:
			return
		case <-g.ticker.C:
		}
		if begun := g.begun.Load(); begun != 0 && time.Since(g.joined)-time.Duration(begun) > g.Patience() {
			g.Abort(fmt.Errorf("an operation did not complete within %v: some ranks are not participating", g.Patience()))
			return
		}
	}
}
