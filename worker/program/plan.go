package program

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// align is the alignment of tensor offsets, in elements (64 bytes).
const align = 16

// A lifetime is a region of the program's memory for intermediate tensors (the arena), together with the inclusive
// range of instructions during which the region is in use.
type lifetime struct {
	from, to int
	size     int
	offset   int
}

// plan assigns an offset to every tensor in the arena.
//
// Tensors that alias the same memory (see Tensor.Root) share one lifetime. It lasts from the instruction that first
// writes the memory to the last one that reads any of the tensors. The result of an InPlace operator also shares
// the lifetime of its first operand, if the operator is that operand's last reader.
func (b *Builder) plan(p *Program) {
	var lives []*lifetime
	of := make([]*lifetime, len(b.tensors)) // indexed by root
	saved := make(map[Value]*lifetime)      // keyed by the result of the saving operator
	born := func(size, at int) *lifetime {
		l := &lifetime{from: at, to: at, size: size}
		lives = append(lives, l)
		return l
	}
	last := b.lastReads()
	for i, c := range b.code {
		if c.op == nil {
			continue
		}
		if s, ok := c.op.(op.Saver); ok {
			saved[c.out] = born(s.Saved(b.Shapes(c.in)), i)
		}
		if c.saver != none {
			saved[c.saver].to = i
		}
		t := &b.tensors[c.out]
		if t.Place != Arena {
			continue
		}
		if first := b.inPlace(c, i, last); first != none && of[first] != nil {
			of[t.Root] = of[first]
		} else {
			of[t.Root] = born(t.Shape.Size(), i)
		}
		of[t.Root].to = max(i, last[t.Root])
	}
	p.Kept, p.Arena = b.arrangePhases(lives)
	for v := range b.tensors {
		t := &b.tensors[v]
		if t.Place == Arena {
			t.Offset = of[t.Root].offset
		}
	}
	p.Tensors = b.tensors
	for _, c := range b.code {
		if c.pause {
			p.Pauses = append(p.Pauses, len(p.Code))
			continue
		}
		i := Instruction{Op: c.op, In: c.in, Out: c.out, Hook: c.hook}
		if l := saved[c.out]; c.op != nil && l != nil {
			i.Saved = Span{l.offset, l.size}
		}
		if c.saver != none {
			i.Saved = Span{saved[c.saver].offset, saved[c.saver].size}
		}
		p.Code = append(p.Code, i)
	}
}

// lastReads returns, for each tensor that owns memory (see Tensor.Root), the index of the last instruction that
// reads that memory. The program's outputs count as read after the last instruction.
func (b *Builder) lastReads() []int {
	last := make([]int, len(b.tensors))
	for i, c := range b.code {
		for _, v := range c.in {
			last[b.tensors[v].Root] = i
		}
	}
	for _, v := range b.wanted {
		last[b.tensors[v].Root] = len(b.code)
	}
	return last
}

// inPlace returns the tensor whose memory the result of c can overwrite: the one that owns the memory of c's first
// operand (see Tensor.Root). It returns the Value none if c cannot run in place.
func (b *Builder) inPlace(c instruction, at int, last []int) Value {
	if _, ok := c.op.(op.InPlace); !ok {
		return none
	}
	first := b.tensors[c.in[0]]
	if first.Place != Arena || last[first.Root] != at || first.Shape.Size() != b.tensors[c.out].Shape.Size() {
		return none
	}
	for _, v := range c.in[1:] {
		if b.tensors[v].Root == first.Root {
			return none
		}
	}
	return first.Root
}

// arrange assigns offsets to the lifetimes and returns the total size. It places the largest first, each at the
// lowest offset that is free for its whole duration. TensorFlow Lite calls this "greedy by size" (Pisarchyk and Lee
// 2020, section 5.1).
func arrange(lives []*lifetime) (size int) {
	order := slices.Clone(lives)
	slices.SortStableFunc(order, func(a, b *lifetime) int { return cmp.Compare(b.size, a.size) })
	var placed []*lifetime // sorted by offset
	for _, l := range order {
		for _, other := range placed {
			if other.from > l.to || other.to < l.from {
				continue
			}
			if l.offset+l.size <= other.offset {
				break
			}
			l.offset = max(l.offset, roundUp(other.offset+other.size))
		}
		at, _ := slices.BinarySearchFunc(placed, l.offset, func(p *lifetime, offset int) int { return cmp.Compare(p.offset, offset) })
		placed = slices.Insert(placed, at, l)
		size = max(size, l.offset+l.size)
	}
	return size
}

func roundUp(n int) int { return (n + align - 1) / align * align }
