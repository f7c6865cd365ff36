package probe

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/collective/transport"
)

// tree is a binomial tree of all ranks, rooted at rank 0. The subtree of rank r holds the ranks from r up to, but
// excluding, r plus its lowest set bit.
//
//	0 ─ 1   2   4
//	        └ 3 ├ 5
//	            └ 6 ─ 7
type tree struct {
	mesh     transport.Mesh
	rank     int
	size     int
	parent   int // -1 for rank 0
	children []int
}

func newTree(mesh transport.Mesh, rank, size int) *tree {
	t := &tree{mesh: mesh, rank: rank, size: size, parent: -1}
	bit := 1
	for ; rank&bit == 0 && rank+bit < size; bit *= 2 {
		t.children = append(t.children, rank+bit)
	}
	if rank != 0 {
		t.parent = rank &^ (rank & -rank)
	}
	return t
}

// span returns the number of ranks in the subtree of rank, including rank itself.
func (t *tree) span(rank int) int {
	if rank == 0 {
		return t.size
	}
	return min(rank&-rank, t.size-rank)
}

// Message tags. All ranks run the same sequence, so the tags only catch bugs.
const (
	kind          = 0xfb
	stepUp        = 1
	stepDown      = 2
	stepBroadcast = 3
	stepPing      = 4
)

func tag(step uint16, bytes int) transport.Tag {
	return transport.Tag{Kind: kind, Step: step, Bytes: uint64(bytes)}
}

func (t *tree) send(to int, step uint16, p []byte) error {
	c, err := t.mesh.Conn(to, lane)
	if err != nil {
		return err
	}
	return c.Send(tag(step, len(p)), p)
}

func (t *tree) recv(from int, step uint16, p []byte) error {
	c, err := t.mesh.Conn(from, lane)
	if err != nil {
		return err
	}
	return c.Recv(tag(step, len(p)), p, nil)
}

// barrier waits until all ranks have called it, and returns the largest x.
func (t *tree) barrier(x float64) (float64, error) {
	var b [8]byte
	for _, r := range t.children {
		if err := t.recv(r, stepUp, b[:]); err != nil {
			return 0, err
		}
		x = max(x, math.Float64frombits(binary.LittleEndian.Uint64(b[:])))
	}
	binary.LittleEndian.PutUint64(b[:], math.Float64bits(x))
	if t.parent >= 0 {
		if err := t.send(t.parent, stepUp, b[:]); err != nil {
			return 0, err
		}
	}
	err := t.broadcast(stepDown, b[:])
	return math.Float64frombits(binary.LittleEndian.Uint64(b[:])), err
}

// broadcast copies p from rank 0 to all ranks.
func (t *tree) broadcast(step uint16, p []byte) error {
	if t.parent >= 0 {
		if err := t.recv(t.parent, step, p); err != nil {
			return err
		}
	}
	for i := len(t.children) - 1; i >= 0; i-- { // largest subtree first
		if err := t.send(t.children[i], step, p); err != nil {
			return err
		}
	}
	return nil
}

// gather collects the measured times of all ranks. It returns them on rank 0, and nil on other ranks.
func (t *tree) gather(own *times) ([]times, error) {
	all := make([]byte, 0, t.span(t.rank)*timesBytes)
	for _, kind := range own {
		for _, x := range kind {
			all = binary.LittleEndian.AppendUint64(all, math.Float64bits(x))
		}
	}
	all = all[:cap(all)]
	for _, r := range t.children {
		if err := t.recv(r, stepUp, all[(r-t.rank)*timesBytes:][:t.span(r)*timesBytes]); err != nil {
			return nil, err
		}
	}
	if t.parent >= 0 {
		return nil, t.send(t.parent, stepUp, all)
	}
	ranks := make([]times, t.size)
	at := all
	for r := range ranks {
		for kind := range ranks[r] {
			for i := range ranks[r][kind] {
				ranks[r][kind][i] = math.Float64frombits(binary.LittleEndian.Uint64(at))
				at = at[8:]
			}
		}
	}
	return ranks, nil
}

// maxBroadcast is the size of the largest message that Tell accepts. It limits the memory that a rank allocates
// based on a received length.
const maxBroadcast = 16 << 20

// Tell broadcasts a message from rank 0, and returns it on all ranks. Every rank must call it.
func Tell(mesh transport.Mesh, rank, size int, message []byte) ([]byte, error) {
	t := newTree(mesh, rank, size)
	var length [8]byte
	binary.LittleEndian.PutUint64(length[:], uint64(len(message)))
	if err := t.broadcast(stepBroadcast, length[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint64(length[:])
	if n > maxBroadcast {
		return nil, fmt.Errorf("rank 0 broadcasts %d bytes, but at most %d are allowed", n, maxBroadcast)
	}
	if rank != 0 {
		message = make([]byte, n)
	}
	if n == 0 {
		return message, nil
	}
	return message, t.broadcast(stepBroadcast, message)
}
