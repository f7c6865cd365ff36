package shm

import (
	"cmp"
	"slices"
)

// heap is a first-fit allocator for a range of addresses. First fit suffices because shared allocations are few and
// large.
type heap struct {
	page uint64
	free []span // sorted, with adjacent spans merged
	used []block
	made uint32 // number of blocks allocated so far
}

type span struct{ from, to uint64 }

// A block is an allocated address range. The field data is the offset at which the caller's memory starts.
type block struct {
	span
	data  uint64
	bytes uint64
	id    uint32 // nonzero, and unique among allocated blocks
	user  bool   // returned by Alloc
}

const (
	hugePage = 2 << 20 // size of a huge page; blocks of at least this size are aligned to it
	colours  = 16      // number of page offsets that large blocks cycle through, to avoid cache conflicts
)

func newHeap(from, to, page uint64) *heap {
	return &heap{page: page, free: []span{{up(from, page), to &^ (page - 1)}}}
}

func up(n, to uint64) uint64 { return (n + to - 1) &^ (to - 1) }

// take allocates a block. bytes must be positive.
func (h *heap) take(bytes uint64) (block, bool) {
	size, align, shift := up(bytes, h.page), h.page, uint64(0)
	if size >= hugePage {
		align, shift = max(hugePage, h.page), uint64(h.made%colours)*h.page
	}
	for i, s := range h.free {
		from := up(s.from, align)
		to := from + shift + size
		if from < s.from || to < from || to > s.to {
			continue
		}
		var left []span
		if s.from < from {
			left = append(left, span{s.from, from})
		}
		if to < s.to {
			left = append(left, span{to, s.to})
		}
		h.free = slices.Replace(h.free, i, i+1, left...)
		h.made++
		if h.made == 0 {
			h.made++
		}
		b := block{span: span{from, to}, data: from + shift, bytes: bytes, id: h.made}
		at, _ := h.find(from)
		h.used = slices.Insert(h.used, at, b)
		return b, true
	}
	return block{}, false
}

// find returns the index of the block that starts at from, or the index at which to insert it.
func (h *heap) find(from uint64) (int, bool) {
	return slices.BinarySearchFunc(h.used, from, func(b block, from uint64) int { return cmp.Compare(b.from, from) })
}

// at returns the block that contains [data, data+n).
func (h *heap) at(data, n uint64) (block, bool) {
	i, found := h.find(data)
	if !found {
		i--
	}
	if i < 0 {
		return block{}, false
	}
	b := h.used[i]
	return b, data >= b.data && data-b.data <= b.bytes && n <= b.bytes-(data-b.data)
}

// give frees a block.
func (h *heap) give(b block) {
	i, found := h.find(b.from)
	if !found {
		panic("shm: freeing a block that is not allocated")
	}
	h.used = slices.Delete(h.used, i, i+1)
	s := b.span
	j, _ := slices.BinarySearchFunc(h.free, s.from, func(f span, from uint64) int { return cmp.Compare(f.from, from) })
	to := j
	if j > 0 && h.free[j-1].to == s.from {
		j--
		s.from = h.free[j].from
	}
	if to < len(h.free) && h.free[to].from == s.to {
		s.to = h.free[to].to
		to++
	}
	h.free = slices.Replace(h.free, j, to, s)
}
