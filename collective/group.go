package collective

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective/internal/ranktree"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// Sub creates a process group: a communicator for a subset of the ranks of c, renumbered 0, 1, … in the order
// given. Every member must call Sub with the same list. Other ranks need not call it. A rank that belongs to
// several groups must create them in the same order as the other members.
//
// A group has its own connections, so its operations are independent of all others. This limits how many groups of
// two or more ranks a rank can belong to at a time. Close releases the connections.
func (c *Comm) Sub(ranks []int) (*Comm, error) {
	members, me, err := c.members(ranks)
	if err != nil {
		return nil, fmt.Errorf("group of %s: %w", ranksText(ranks), err)
	}
	o := c.options
	o.Lanes = o.GroupLanes
	w, hosts := c.worldOf(ranks)
	if o.Links != nil {
		links := o.Links.Renumbered(hosts)
		o.Links = &links
	}
	return c.join("group of "+ranksText(ranks), members, me, w, o)
}

// join creates the communicator of a process group. members lists the group's mesh ranks, and the caller is
// members[me]. The string what describes the group and is the prefix of errors.
func (c *Comm) join(what string, members []int, me int, w topology.World, o Options) (*Comm, error) {
	c.core.grouping.Lock()
	defer c.core.grouping.Unlock()
	if err := c.core.failed(); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	at, epoch, err := c.core.agree(members, o.Lanes*o.Tracks)
	if err != nil {
		if !errors.Is(err, errNoRoom) {
			err = c.core.fail(explain(err, func(*transport.MismatchError) (where, note string) { return "", "" }))
		}
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return newComm(c.core, o, w, members, me, epoch<<32|uint64(digest(members)), at), nil
}

// members translates ranks of c to mesh ranks and returns the caller's index among them.
func (c *Comm) members(ranks []int) (members []int, me int, err error) {
	me = -1
	for i, r := range ranks {
		if r < 0 || r >= c.Size() {
			return nil, 0, fmt.Errorf("there is no rank %d: want 0 to %d", r, c.Size()-1)
		}
		if slices.Contains(ranks[:i], r) {
			return nil, 0, fmt.Errorf("rank %d is listed twice", r)
		}
		if r == c.rank {
			me = i
		}
		members = append(members, c.ranks[r])
	}
	if me < 0 {
		return nil, 0, fmt.Errorf("rank %d is creating the group but is not a member", c.rank)
	}
	return members, me, nil
}

// worldOf returns the world that consists of the given ranks, and a map from old to new host numbers. A host that
// has none of the ranks maps to -1.
func (c *Comm) worldOf(ranks []int) (w topology.World, number []int) {
	w.Hosts = make([]int, len(ranks))
	number = slices.Repeat([]int{-1}, 1+slices.Max(c.world.Hosts))
	hosts := 0
	for i, r := range ranks {
		host := c.world.Hosts[r]
		if number[host] < 0 {
			number[host] = hosts
			hosts++
		}
		w.Hosts[i] = number[host]
	}
	return w, number
}

var errNoRoom = errors.New("the members have no free connections in common; " +
	"close unused groups, or reduce Options.GroupLanes or Options.Tracks")

// noLane is an invalid lane number. In the negotiation of a new process group, it means that the members have no
// range of free transport lanes in common.
const noLane = 1 << 8

// agree negotiates the resources for a new process group: n consecutive transport lanes that are free on every
// member, the initial tick of their shared-memory clocks, and an epoch (the unique part of the group ID) that no
// member has used. The members combine their state along a tree, and the first member decides.
func (c *core) agree(members []int, n int) (at start, epoch uint64, err error) {
	c.mu.Lock()
	free, epoch, tick := c.free, c.epoch+1, c.tick
	c.mu.Unlock()
	tag := transport.Tag{Kind: uint8(grouping), Bytes: uint64(digest(members))}
	var frame [24]byte
	le := binary.LittleEndian
	put := func(lanes uint64) {
		le.PutUint64(frame[:], lanes)
		le.PutUint64(frame[8:], epoch)
		le.PutUint32(frame[16:], tick)
	}
	parent, children := ranktree.Of(slices.Index(members, c.rank), len(members))
	conns := make([]transport.Conn, len(children))
	for i, child := range children {
		if conns[i], err = c.mesh.Conn(members[child], groupLane); err != nil {
			return start{}, 0, err
		}
		if err := conns[i].Recv(tag, frame[:], nil); err != nil {
			return start{}, 0, err
		}
		free &= le.Uint64(frame[:])
		epoch = max(epoch, le.Uint64(frame[8:]))
		tick = later(tick, le.Uint32(frame[16:]))
	}
	first := findLanes(free, n)
	if first < 0 {
		first = noLane
	}
	if parent >= 0 {
		conn, err := c.mesh.Conn(members[parent], groupLane)
		if err != nil {
			return start{}, 0, err
		}
		put(free)
		if err := conn.Send(tag, frame[:]); err != nil {
			return start{}, 0, err
		}
		if err := conn.Recv(tag, frame[:], nil); err != nil {
			return start{}, 0, err
		}
		first, epoch, tick = int(le.Uint64(frame[:])), le.Uint64(frame[8:]), le.Uint32(frame[16:])
	}
	put(uint64(first))
	for _, conn := range conns {
		if err := conn.Send(tag, frame[:]); err != nil {
			return start{}, 0, err
		}
	}
	c.mu.Lock()
	c.epoch = max(c.epoch, epoch)
	c.mu.Unlock()
	if first == noLane {
		return start{}, 0, errNoRoom
	}
	return start{first, tick}, epoch, nil
}

// digest returns the FNV-1a hash of a list of integers.
func digest(numbers []int) uint32 {
	h := uint32(2166136261)
	for _, n := range numbers {
		for b := 0; b < 64; b += 8 {
			h = (h ^ uint32(n>>b)&0xff) * 16777619
		}
	}
	return h
}
