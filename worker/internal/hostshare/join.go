package hostshare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/badinput"
	"github.com/gorun-ml/gorun/worker/internal/segment"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

const (
	exitWithin   = 30 * time.Second // how long a killed process may take to exit
	messageBytes = 64 << 20         // bytes of a segment per broadcast
)

// Join connects the ranks of this host at the start of a generation (a new set of ranks). If a rank was lost in the
// middle of an update of the shared state, Join completes that update. It is collective. Call Leave afterwards,
// even if Join fails.
func (h *State) Join(ctx context.Context, generation uint64, world *collective.Comm, a *steptime.Activity) (err error) {
	h.ctx, h.generation, h.world, h.local, h.activity, h.interrupted = ctx, generation, world, world, a, nil
	if mates := h.mates(); len(mates) < world.Size() {
		if h.local, err = world.Sub(mates); err != nil {
			return err
		}
	}
	if h.segment != nil {
		if err := h.fence(); err != nil {
			return err
		}
	}
	knows := []int64{-1} // a rank that knows the unfinished change
	if h.unfinished {
		knows[0] = int64(h.local.Rank())
	}
	if err := h.local.AllReduce(kernels.Of(knows), kernels.Max); err != nil || knows[0] < 0 {
		return err
	}
	if int(knows[0]) == h.local.Rank() {
		if err := h.segment.Finish(&h.change); err != nil {
			return h.explain(err)
		}
	}
	if err := h.local.Barrier(); err != nil {
		return err
	}
	h.unfinished = false
	return nil
}

// Leave closes the communicator of this host's ranks. The transport must be closed. It does nothing on a nil State.
func (h *State) Leave() error {
	if h == nil || h.local == nil {
		return nil
	}
	local := h.local
	h.local = nil
	if local == h.world {
		return nil
	}
	return local.Close()
}

// mates returns the ranks of this host.
func (h *State) mates() []int {
	w := h.world.World()
	return w.ByHost()[w.Hosts[h.world.Rank()]]
}

// fence prevents processes that are left over from earlier generations, such as replaced ranks, from writing to the
// shared state. It kills any such process that is in the middle of a write.
func (h *State) fence() error {
	ctx, cancel := awake.WithTimeoutCause(h.ctx, exitWithin,
		fmt.Errorf("a replaced rank that was writing the shared state did not exit within %v of being killed", exitWithin))
	defer cancel()
	return h.segment.Fence(ctx, h.generation)
}

// Transfer gives each host one copy of the newest shared state. The function current reports whether a rank already
// has that state. source is one such rank, and sends the state to the hosts that have none. Transfer is collective.
//
// On a rank that is not current, it returns the shared memory that holds the state, or nil if the rank already maps
// that memory. The rank must pass the result to Adopt once it has also received the matching private state, or else
// close it.
func (h *State) Transfer(source int, current func(rank int) bool) (next *segment.Segment, err error) {
	rank := h.world.Rank()
	if current(rank) && h.segment == nil { // its state is from an earlier Run
		if err := h.Create(); err != nil {
			return nil, err
		}
	}
	var receivers []int
	for _, ranks := range h.world.World().ByHost() {
		if !slices.ContainsFunc(ranks, current) {
			receivers = append(receivers, ranks[0])
		}
	}
	if len(receivers) > 0 && rank == source || slices.Contains(receivers, rank) {
		err = shardstore.Among(h.world, source, receivers, func(c *collective.Comm, root int) (err error) {
			next, err = h.broadcast(c, root)
			return err
		})
	}
	if err != nil {
		return nil, errors.Join(err, next.Close())
	}
	if next, err = h.offer(max(slices.IndexFunc(h.mates(), current), 0), next); err == nil && current(rank) {
		return nil, h.Adopt(next)
	}
	return next, err
}

// broadcast sends root's shared state to the other ranks of c, which get it in a new segment.
func (h *State) broadcast(c *collective.Comm, root int) (*segment.Segment, error) {
	transfer := func(data []byte) error {
		for message := range slices.Chunk(data, messageBytes) {
			if err := c.Broadcast(kernels.Of(message), root); err != nil {
				return fmt.Errorf("the shared state: %w", err)
			}
		}
		return nil
	}
	if c.Rank() == root {
		return nil, transfer(h.window.Bytes)
	}
	return segment.Create(h.bytes, transfer)
}

// offer makes all ranks of the host open a segment of the rank whose local index is owner. The owner passes a new
// segment to share, or nil to share its current one. offer returns the segment, or nil on ranks that already map it.
// It is collective on the host.
func (h *State) offer(owner int, fresh *segment.Segment) (next *segment.Segment, err error) {
	var offer segment.Offer
	next = fresh
	if fresh != nil {
		offer = fresh.Offer()
	} else if h.local.Rank() == owner {
		offer = h.segment.Offer()
	}
	var refused error
	if err = h.local.Broadcast(kernels.Of(offer[:]), owner); err == nil && next == nil && !h.segment.Is(offer) {
		next, refused = segment.Open(offer)
	}
	for range 2 { // if the owner reaches the second barrier, it was alive during all attempts to open
		if err == nil {
			err = h.local.Barrier()
		}
	}
	if err == nil && refused != nil {
		err = badinput.Mark(fmt.Errorf("worker.State: ShareState: the ranks of a host cannot share memory (%w): "+
			"run them as one user in one container, or remove ShareState", refused))
	}
	if err != nil {
		return nil, errors.Join(err, next.Close())
	}
	return next, nil
}
