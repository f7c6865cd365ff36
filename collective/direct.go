package collective

import (
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// allReduce runs an all-reduce through shared memory.
func (s *shared) allReduce(tag transport.Tag, x kernels.Vector, op kernels.Op) error {
	defer s.end()
	if err := s.begin(tag, x.Bytes); err != nil {
		return err
	}
	reached, err := s.loadSources(len(x.Bytes))
	switch {
	case err != nil:
		return err
	case len(x.Bytes) <= onceBytes:
		s.fold(x, op)
		return nil
	case reached:
		return s.direct(x, op)
	case len(s.ranks) == 2:
		return s.swap(x, op)
	default:
		return s.scatter(x, op)
	}
}

// direct all-reduces vectors that are already in shared memory, without staging copies. Each rank is responsible
// for an equal slice of the elements. It reduces that slice across the vectors of all ranks and writes the result
// back to all of them, in blocks that fit in the L1 cache.
func (s *shared) direct(x kernels.Vector, op kernels.Op) error {
	f := reducerFor(x, op)
	lo, end := s.part(x, s.me)
	for ; lo < end; lo += blockBytes {
		hi := min(lo+blockBytes, end)
		sum := s.sources[0][lo:hi]
		s.reduce(&f, sum, lo, hi)
		for _, dst := range s.sources[1:] {
			copy(dst[lo:hi], sum)
		}
	}
	return s.finish(len(x.Bytes))
}

// reduceScatter reduces this rank's part of every rank's src into dst. dst may alias this rank's part of src.
func (s *shared) reduceScatter(tag transport.Tag, dst, src kernels.Vector, op kernels.Op) error {
	defer s.end()
	if err := s.begin(tag, src.Bytes); err != nil {
		return err
	}
	reached, err := s.loadSources(len(src.Bytes))
	if err != nil {
		return err
	}
	if !reached {
		return s.scatterParts(dst, src, op)
	}
	f, part := reducerFor(dst, op), len(dst.Bytes)
	for lo := 0; lo < part; lo += blockBytes {
		hi := min(lo+blockBytes, part)
		sum := s.sum[:hi-lo]
		s.reduce(&f, sum, s.me*part+lo, s.me*part+hi)
		copy(dst.Bytes[lo:hi], sum)
	}
	return s.finish(len(src.Bytes))
}

// allGather copies the other ranks' parts into v. Each rank has already stored its own part in v.
func (s *shared) allGather(tag transport.Tag, v view) error {
	defer s.end()
	if err := s.begin(tag, v.bytes(s.me, s.me+1)); err != nil {
		return err
	}
	longest, reached := 0, true
	for r := range s.ranks {
		n := len(v.bytes(r, r+1))
		p, err := s.exposed(r, n)
		if err != nil {
			return err
		}
		s.sources[r], longest, reached = p, max(longest, n), reached && p != nil
	}
	if !reached {
		return s.gatherPieces(v, longest)
	}
	for r, p := range s.sources {
		if r != s.me {
			copy(v.bytes(r, r+1), p)
		}
	}
	return s.finish(longest)
}

// broadcast copies root's x to every rank.
func (s *shared) broadcast(tag transport.Tag, x []byte, root int) error {
	defer s.end()
	var own []byte
	if s.me == root {
		own = x
	}
	if err := s.begin(tag, own); err != nil {
		return err
	}
	p, err := s.exposed(root, len(x))
	switch {
	case err != nil:
		return err
	case p == nil:
		return s.spread(x, root)
	case s.me != root:
		copy(x, p)
	}
	return s.finish(len(x))
}

// reduce reduces bytes [lo, hi) of every rank's input (s.sources) into dst.
func (s *shared) reduce(f *reducer, dst []byte, lo, hi int) {
	f.into(dst, s.sources[0][lo:hi], s.sources[1][lo:hi])
	for _, src := range s.sources[2:] {
		f.fold(dst, src[lo:hi])
	}
	if f.op == kernels.Average {
		kernels.Divide(kernels.Vector{Type: f.typ, Bytes: dst}, len(s.sources))
	}
}

// A reducer caches the kernels for one reduction operator and element type.
type reducer struct {
	typ  kernels.Type
	op   kernels.Op
	fold func(dst, src []byte)
	into func(dst, a, b []byte)
}

func reducerFor(x kernels.Vector, op kernels.Op) reducer {
	return reducer{x.Type, op, kernels.Folder(op, x.Type), kernels.IntoFolder(op, x.Type)}
}

// fold reduces the inputs of all ranks (s.sources) into x, over their full length rather than only this rank's
// part.
func (s *shared) fold(x kernels.Vector, op kernels.Op) {
	f := reducerFor(x, op)
	for lo := 0; lo < len(x.Bytes); lo += blockBytes {
		hi := min(lo+blockBytes, len(x.Bytes))
		s.reduce(&f, x.Bytes[lo:hi], lo, hi)
	}
}

// part returns the byte range [lo, hi) of x that rank r reduces.
func (s *shared) part(x kernels.Vector, r int) (lo, hi int) {
	n, size := x.Len(), x.Type.Size()
	return n * r / len(s.ranks) * size, n * (r + 1) / len(s.ranks) * size
}
