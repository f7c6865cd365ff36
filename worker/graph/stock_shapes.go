package graph

import (
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
	"gorgonia.org/tensor"
)

// This file has the rules for gorgonia's operators that select or rearrange elements.

func lowerTranspose(r *recipe, n stockNode) term {
	return r.apply(op.Transpose{Axes: op.DimsOf(n.ints("pattern")...)}, 0)
}

func lowerSize(r *recipe, n stockNode) term {
	if s, axis := r.shape(0), n.int("axis"); axis < len(s) {
		return r.scalar(float32(s[axis]))
	}
	return r.scalar(1)
}

func lowerRepeat(r *recipe, n stockNode) term {
	from, to, axis := slices.Clone(r.shape(0)), n.Shape(), n.int("along")
	for len(from) < len(to) {
		from = append(from, 1)
	}
	return repeat(r, r.reshape(0, from...), axis, to[axis]/from[axis])
}

// repeat repeats each element along an axis, so that a b becomes a a b b.
func repeat(r *recipe, x term, axis, times int) term {
	from := r.shape(x)
	to := slices.Clone(from)
	to[axis] *= times
	if from[axis] == 1 {
		return r.broadcast(x, to...)
	}
	apart := slices.Insert(slices.Clone(from), axis+1, 1)
	x = r.reshape(x, apart...)
	apart[axis+1] = times
	return r.reshape(r.broadcast(x, apart...), to...)
}

func sliceOf(n stockNode) op.Slice {
	s := op.Slice{Axis: n.int("along"), Step: 1}
	if x := childrenOf(n.Node)[0].Shape(); s.Axis < len(x) {
		s.End = x[s.Axis]
	}
	if part := n.field("Slice"); !part.IsNil() {
		cut := part.Interface().(tensor.Slice)
		s.Start, s.End, s.Step = cut.Start(), min(cut.End(), s.End), max(cut.Step(), 1)
	}
	return s
}

func lowerSlice(r *recipe, n stockNode) term {
	s := sliceOf(n)
	if s.Axis < len(r.shape(0)) && s == (op.Slice{Axis: s.Axis, End: r.shape(0)[s.Axis], Step: 1}) {
		return 0
	}
	out := r.apply(s, 0)
	if r.shape(out).Size() != n.Shape().TotalSize() {
		return r.fail("gorgonia drops the last element of %d:%d:%d: "+
			"make the length a multiple of the step, or use graph.Apply(%#v, x)",
			s.Start, s.End, s.Step, s)
	}
	return out
}

func lowerSliceGradient(r *recipe, n stockNode) term {
	s := sliceOf(n)
	part, err := s.Shape([]op.Shape{r.shape(0)})
	if err != nil {
		return r.fail("%w", err)
	}
	return r.apply(op.Insert{At: s, Size: r.shape(0)[s.Axis]}, r.reshape(1, part...))
}

func lowerConcat(r *recipe, n stockNode) term {
	if n.int("axis") < 0 {
		return r.fail("gorgonia treats axis -1 as axis 0: use a non-negative axis")
	}
	operands := make([]term, len(childrenOf(n.Node)))
	for i := range operands {
		operands[i] = term(i)
	}
	return r.apply(op.Concat{Axis: n.int("axis")}, operands...)
}

func lowerByIndices(r *recipe, n stockNode) term {
	return r.apply(op.Gather{Axis: n.int("axis")}, 0, 1)
}

func lowerByIndicesGradient(r *recipe, n stockNode) term {
	axis := n.int("axis")
	return r.apply(op.Scatter{Axis: axis, Size: r.shape(0)[axis]}, 1, 2)
}

func lowerAt(r *recipe, n stockNode) term {
	coordinates := n.ints("coordinates")
	if len(coordinates) != len(r.shape(0)) {
		return r.fail("%d coordinates for a tensor of shape %v", len(coordinates), r.shape(0))
	}
	var x term
	for axis, at := range coordinates {
		x = r.apply(op.Slice{Axis: axis, Start: at, End: at + 1, Step: 1}, x)
	}
	return x
}

func lowerDiagFlat(r *recipe, _ stockNode) term {
	n := r.shape(0).Size()
	return r.apply(op.Insert{At: op.Slice{End: n * n, Step: n + 1}, Size: n * n}, r.reshape(0, n))
}
