// Package collective implements collective communication: all-reduce, broadcast, reduce, all-gather, gather,
// scatter, reduce-scatter, all-to-all and barrier, as in MPI, NCCL and Gloo.
//
// Start with [New], which returns a communicator ([Comm]) on top of a [transport.Mesh]. A Comm has several lanes
// ([Lane]), which run operations concurrently. [Comm.Sub] creates a process group from a subset of the ranks, and
// [Comm.Pipe] creates the point-to-point channels for pipeline parallelism.
//
// For each operation, every rank executes a plan from package topology over its connections and reduces the data
// with package kernels. Ranks that all share memory run the most common operations there, without messages.
//
// If an operation fails, it fails on all ranks and closes the mesh. Every later call returns the original cause. If
// ranks call different operations, they promptly get an error that names both operations.
package collective

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// Options configures a communicator. All ranks must use the same options. The zero value selects the defaults.
type Options struct {
	// Lanes is the number of operations that can run concurrently (default 4).
	Lanes int
	// Tracks is the maximum number of tracks that one operation may use (default 4). A track is a sequence of send
	// and receive steps, and the tracks of an operation run concurrently. Each track of each lane needs its own
	// connection to a peer. A mesh provides 62 connections per peer.
	Tracks int
	// GroupLanes is the number of lanes in communicators created by Sub (default 2, at most Lanes).
	GroupLanes int
	// Queue is the maximum number of pending asynchronous operations per lane (default 64).
	Queue int
	// Algorithm forces an all-reduce algorithm for all message sizes. It is a name from package topology. If it is
	// empty, the algorithm is selected by the message size and the placement of ranks on hosts.
	Algorithm string
	// Links is the cost model used to select algorithms. If it is nil, constants for a typical network are used.
	Links *topology.Links
}

func (o Options) withDefaults() Options {
	for _, d := range []struct {
		field *int
		value int
	}{{&o.Lanes, 4}, {&o.Tracks, 4}, {&o.GroupLanes, 2}, {&o.Queue, 64}} {
		if *d.field <= 0 {
			*d.field = d.value
		}
	}
	o.GroupLanes = min(o.GroupLanes, o.Lanes)
	return o
}

// errClosed is returned by operations on a closed communicator.
var errClosed = errors.New("the communicator is closed")

// A Comm is one rank's handle on a communicator, which consists of all ranks of a [transport.Mesh] or of a subset
// of them. A communicator has several lanes, which run operations concurrently (see [Lane]). The collective methods
// of Comm use lane 0.
type Comm struct {
	core    *core
	options Options
	world   topology.World
	rank    int
	ranks   []int  // maps communicator rank to mesh rank
	group   uint64 // group ID; 0 for the communicator of all ranks
	used    uint64 // bit set of the transport lanes in use
	shares  bool   // all ranks share memory
	tick    uint32 // initial value of the clocks that synchronize shared-memory operations (see transport.Board)
	lanes   []*Lane
	choice  selector
	closing sync.Once
}

// New returns the given rank's communicator for all ranks of w, connected by mesh m. The mesh may be nil if the
// world has a single rank. Every rank must call New once per mesh.
//
// New panics if the options name an unknown algorithm or need more connections per peer than a mesh provides.
func New(m transport.Mesh, w topology.World, rank int, o Options) *Comm {
	o = o.withDefaults()
	need := o.Lanes * o.Tracks
	if need > transport.MaxLanes-2 {
		panic(fmt.Sprintf("collective: %d lanes of %d tracks need %d connections to each peer, but only %d are available",
			o.Lanes, o.Tracks, need, transport.MaxLanes-2))
	}
	core := &core{mesh: m, rank: rank, over: make(chan struct{}), free: freeLanes}
	ranks := make([]int, w.Size())
	for r := range ranks {
		ranks[r] = r
	}
	core.watch = newWatchdog(core, w.Size())
	return newComm(core, o, w, ranks, rank, 0, start{lane: findLanes(freeLanes, need)})
}

// start holds the initial state that the ranks of a new communicator agree on. lane is the first of the transport
// lanes (numbered connections to each peer) that the communicator reserves. tick is the initial value of the
// counters through which its ranks synchronize in shared memory (see transport.Board). No rank's counter on those
// lanes is past that value.
type start struct {
	lane int
	tick uint32
}

// newComm creates a communicator and reserves its transport lanes.
func newComm(core *core, o Options, w topology.World, ranks []int, rank int, group uint64, at start) *Comm {
	c := &Comm{core: core, options: o, world: w, rank: rank, ranks: ranks, group: group}
	c.shares, c.tick = shares(core.mesh, ranks), at.tick
	if err := c.choice.init(w, o.Links, o.Algorithm, c.shares); err != nil {
		panic("collective: " + err.Error())
	}
	first := at.lane
	c.used = laneBits(first, o.Lanes*o.Tracks)
	core.occupy(c.used)
	for i := range o.Lanes {
		l := &Lane{comm: c, number: i, first: first + i*o.Tracks, programs: map[programKey]*program{}}
		l.record = core.watch.add(group, i, l.where())
		l.queue.init(o.Queue)
		c.lanes = append(c.lanes, l)
	}
	return c
}

// Rank returns the caller's rank in the communicator.
func (c *Comm) Rank() int { return c.rank }

// Size returns the number of ranks in the communicator.
func (c *Comm) Size() int { return len(c.ranks) }

// World returns the placement of the communicator's ranks on hosts.
func (c *Comm) World() topology.World { return c.world }

// Lanes returns the number of lanes, which is the number of operations that c can run concurrently.
func (c *Comm) Lanes() int { return len(c.lanes) }

// Lane returns lane i of the communicator, for 0 <= i < c.Lanes(). A lane is an ordered stream of collective
// operations, and operations on different lanes run concurrently.
func (c *Comm) Lane(i int) *Lane { return c.lanes[i] }

// Alloc returns zeroed memory that is shared with the other ranks on this host, if the transport supports that.
// Operations on vectors in shared memory avoid copies. The memory outlives the communicator and is valid until Free
// is called or the process exits.
func (c *Comm) Alloc(bytes int) ([]byte, error) {
	if w, ok := c.core.mesh.(transport.Window); ok {
		return w.Alloc(bytes)
	}
	return transport.Pages(bytes)
}

// Free releases memory returned by Alloc.
func (c *Comm) Free(p []byte) error {
	if w, ok := c.core.mesh.(transport.Window); ok {
		return w.Free(p)
	}
	return nil
}

// Leave declares that this rank will start no more operations. Another rank that waits for this one in an operation
// would hang forever. If that happens, the returned channel is closed, and Err returns an error that names both
// ranks.
func (c *Comm) Leave() (over <-chan struct{}) {
	l := c.lanes[0]
	l.lock()
	defer l.mu.Unlock()
	c.core.watch.begin(l.record, transport.Tag{Seq: l.seq, Kind: uint8(leaving)}, "")
	return c.core.over
}

// Err returns the first failure of any operation on c or on another communicator of the same mesh.
func (c *Comm) Err() error { return c.core.failed() }

// Close waits for running and queued operations and then stops the communicator's goroutines. To abandon those
// operations instead, first close the mesh with an error.
//
// Close does not close the mesh, or the process groups that were created from c. The caller must close those groups
// before c.
func (c *Comm) Close() error {
	c.closing.Do(func() {
		free := true
		for _, l := range c.lanes {
			tick, left := l.close()
			c.core.passed(tick)
			c.core.watch.remove(l.record)
			free = free && left
		}
		if c.group == 0 {
			c.core.watch.close()
		}
		if free {
			c.core.release(c.used)
		}
	})
	return nil
}

// AllReduce reduces x across all ranks, in place. The result is bitwise identical on every rank.
func (c *Comm) AllReduce(x kernels.Vector, op kernels.Op) error { return c.lanes[0].AllReduce(x, op) }

// AllReduceAll all-reduces several vectors in one call. Small vectors are fused into one buffer, and large vectors
// are reduced in place. All ranks must pass vectors with the same names, types and lengths, in the same order.
// Otherwise the call returns a mismatch error.
func (c *Comm) AllReduceAll(xs []Named, op kernels.Op) error {
	return c.lanes[0].AllReduceAll(xs, op)
}

// Broadcast copies root's x to every rank's x.
func (c *Comm) Broadcast(x kernels.Vector, root int) error { return c.lanes[0].Broadcast(x, root) }

// Reduce reduces x across all ranks and stores the result in root's x. On the other ranks, the contents of x are
// undefined afterward.
func (c *Comm) Reduce(x kernels.Vector, op kernels.Op, root int) error {
	return c.lanes[0].Reduce(x, op, root)
}

// AllGather concatenates the src of all ranks, in rank order, into every rank's dst. Each src must have the same
// length. src may alias this rank's part of dst.
func (c *Comm) AllGather(dst, src kernels.Vector) error { return c.lanes[0].AllGather(dst, src) }

// AllGatherV is like AllGather, but rank r contributes counts[r] elements. All ranks must pass the same counts.
func (c *Comm) AllGatherV(dst kernels.Vector, counts []int, src kernels.Vector) error {
	return c.lanes[0].AllGatherV(dst, counts, src)
}

// Gather concatenates the src of all ranks into root's dst. Each src must have the same length. The other ranks
// ignore dst.
func (c *Comm) Gather(dst, src kernels.Vector, root int) error {
	return c.lanes[0].Gather(dst, src, root)
}

// Scatter splits root's src into equal parts and stores part r in the dst of rank r. The other ranks ignore src.
func (c *Comm) Scatter(dst, src kernels.Vector, root int) error {
	return c.lanes[0].Scatter(dst, src, root)
}

// ReduceScatter reduces src across all ranks, splits the result into one part per rank, and stores this rank's part
// in dst. dst may alias this rank's part of src.
func (c *Comm) ReduceScatter(dst, src kernels.Vector, op kernels.Op) error {
	return c.lanes[0].ReduceScatter(dst, src, op)
}

// AllToAll sends part r of src to rank r, and receives the data from rank r into part r of dst. All parts have the
// same length.
func (c *Comm) AllToAll(dst, src kernels.Vector) error { return c.lanes[0].AllToAll(dst, src) }

// AllToAllV is like AllToAll, but the parts may differ in length. It sends srcCounts[r] elements to rank r and
// receives dstCounts[r] elements from rank r.
func (c *Comm) AllToAllV(dst kernels.Vector, dstCounts []int, src kernels.Vector, srcCounts []int) error {
	return c.lanes[0].AllToAllV(dst, dstCounts, src, srcCounts)
}

// Barrier blocks until all ranks have called it.
func (c *Comm) Barrier() error { return c.lanes[0].Barrier() }

// ranksText formats a list of ranks for an error message.
func ranksText(ranks []int) string {
	const most = 8
	words := make([]string, 0, most+1)
	for i, r := range ranks {
		if i == most {
			words = append(words, fmt.Sprintf("… (%d in all)", len(ranks)))
			break
		}
		words = append(words, fmt.Sprint(r))
	}
	if len(ranks) == 0 {
		return "no ranks"
	}
	return "ranks " + strings.Join(words, ", ")
}
