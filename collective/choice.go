package collective

import (
	"fmt"
	"math/bits"
	"sync/atomic"

	"github.com/gorun-ml/gorun/topology"
)

// A selector picks the algorithm for each operation. It uses only inputs that are identical on all ranks, so every
// rank makes the same choice without communicating.
type selector struct {
	world  topology.World
	links  topology.Links
	forced uint8 // ID of the all-reduce algorithm for all sizes; 0 if none is forced
	shares bool  // all ranks share memory
	byID   map[uint8]topology.Named
	// made caches the chosen algorithm ID, indexed by operation kind and by size class (see the function class). An
	// entry is 0 until it is first needed.
	made [watching + 1][66]atomic.Uint32
}

func (c *selector) init(w topology.World, links *topology.Links, forced string, shares bool) error {
	c.world, c.links, c.shares = w, linksOf(w), shares
	if links != nil {
		c.links = *links
	}
	c.byID = map[uint8]topology.Named{}
	for _, n := range topology.Algorithms() {
		c.byID[n.ID] = n
	}
	switch {
	case forced == "":
		return nil
	case forced == sharedName && (shares || w.Size() == 1):
		return nil
	case forced == sharedName:
		return fmt.Errorf("algorithm %s requires shared memory: all ranks must be on one host and use the shm transport", sharedName)
	}
	n, err := topology.Find(topology.AllReduce, forced)
	c.forced = n.ID
	return err
}

// algorithm returns the ID of the algorithm to use for a collective operation of kind k on the given number of
// bytes.
func (c *selector) algorithm(k kind, bytes int) uint8 {
	if k == allReduce && c.forced != 0 {
		return c.forced
	}
	class := class(bytes)
	made := &c.made[k][class]
	if id := made.Load(); id != 0 {
		return uint8(id)
	}
	id := c.choose(k, class)
	made.Store(uint32(id))
	return id
}

// class returns the size class of bytes. Class n covers 0.75 to 1.5 times 2ⁿ⁻¹ bytes.
func class(bytes int) int { return bits.Len(uint(bytes) + uint(bytes)/3) }

// choose selects the algorithm for operations of kind k in a size class, which is a range of message sizes around a
// power of two. It decides as if the message size were exactly that power of two.
func (c *selector) choose(k kind, class int) uint8 {
	bytes := 1 << max(0, class-1)
	// Small broadcasts use messages, because the root can send and continue. With shared memory it would have to
	// wait until every rank has read the data.
	if c.shares && k.shared() && (k != broadcast || bytes > onceBytes) {
		return sharedAlgorithm
	}
	return topology.Select(c.world, topology.Collective{Kind: k.contract()}, int64(bytes), c.links).ID
}

// linksOf returns the default network cost model for world w: loopback if all ranks are on one host, otherwise 10
// Gbit/s Ethernet.
func linksOf(w topology.World) topology.Links {
	if len(w.ByHost()) == 1 {
		return topology.Loopback()
	}
	return topology.TenGigabit()
}

// plan builds one rank's plan (its schedule of sends and receives) for the operation kind, algorithm and root in
// key.
func (c *selector) plan(key programKey, rank int) topology.Plan {
	if key.kind == barrier {
		return topology.Barrier(c.world, rank)
	}
	return c.byID[key.algo].Algorithm(key.root)(c.world, rank)
}

// algorithmName returns the name of the algorithm with the given wire ID.
func algorithmName(id uint8) string {
	for _, n := range topology.Algorithms() {
		if n.ID == id {
			return n.Name
		}
	}
	if id == sharedAlgorithm {
		return sharedName
	}
	return fmt.Sprintf("algorithm %d", id)
}
