package collective

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/gorun-ml/gorun/collective/transport"
)

// All communicators of a mesh share the transport's two lanes for infrequent messages (see transport.QuietLane).
// One carries watchdog reports, and the other negotiates new process groups. Every other lane is assigned to at
// most one communicator, so that traffic of different communicators never mixes.
const (
	watchLane = transport.QuietLane
	groupLane = transport.QuietLane + 1
	freeLanes = ^uint64(1<<watchLane | 1<<groupLane)
)

// core is the state that a communicator shares with the process groups created from it: the mesh, its first
// failure, and the allocation of transport lanes.
type core struct {
	mesh  transport.Mesh
	rank  int // mesh rank
	watch *watchdog
	step  atomic.Int64 // training step that the flight recorder attaches to new operations

	over chan struct{} // closed on the first failure

	mu    sync.Mutex
	cause error  // the first failure
	free  uint64 // bit set of the transport lanes unused on this rank
	epoch uint64 // highest epoch (a counter that makes group IDs unique) of any group that this rank has joined
	tick  uint32 // latest tick of this rank's shared-memory clocks on released lanes

	grouping sync.Mutex // serializes group creation
}

// fail records err if it is the first failure, and closes the mesh with it so that all ranks fail. It returns the
// first failure.
func (c *core) fail(err error) error {
	c.mu.Lock()
	first := c.cause == nil
	if first {
		c.cause = err
		close(c.over)
	}
	cause := c.cause
	c.mu.Unlock()
	// A peer that aborted has already notified all ranks, and a closed mesh need not be closed again.
	if first && !errors.Is(err, transport.ErrAborted) && !errors.Is(err, transport.ErrClosed) {
		c.mesh.Close(err)
	}
	return cause
}

// failed returns the first failure of any operation on the mesh, or nil.
func (c *core) failed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cause
}

// findLanes returns the first of n consecutive free transport lanes, or -1 if there is no such range.
func findLanes(free uint64, n int) int {
	for first := 0; first+n <= transport.MaxLanes; first++ {
		if want := laneBits(first, n); free&want == want {
			return first
		}
	}
	return -1
}

func laneBits(first, n int) uint64 { return (1<<n - 1) << first }

// occupy marks the transport lanes in the given bit set as in use, until core.release frees them.
func (c *core) occupy(lanes uint64) {
	c.mu.Lock()
	c.free &^= lanes
	c.mu.Unlock()
}

func (c *core) release(lanes uint64) {
	c.mu.Lock()
	c.free |= lanes
	c.mu.Unlock()
}

// passed records the final value of the shared-memory synchronization counter (see transport.Board) of a transport
// lane that a communicator is releasing. A communicator that reuses the lane starts counting at or after that
// value.
func (c *core) passed(tick uint32) {
	c.mu.Lock()
	c.tick = later(c.tick, tick)
	c.mu.Unlock()
}

// later returns the later of two ticks of a shared-memory clock, allowing for wraparound.
func later(a, b uint32) uint32 {
	if int32(b-a) > 0 {
		return b
	}
	return a
}
