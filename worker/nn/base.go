package nn

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Base is a model that exists. A tensor's name finds its initial value there, and both must have the
// same tensors: Build lists all that are missing, left over or of another shape.
//
// What is frozen stays in the memory of Weights. It is not sent to other ranks, and not in checkpoints.
type Base struct {
	Weights Weights
	Head    []string // layers that are trained beside adapters
	New     []string // layers that start from their Init where Weights lack them, or have another shape
	Frozen  bool     // nothing is trained, not even adapters
	Notice  string   // what the user should know about these weights, if anything; a job logs it once
}

// Weights are named tensors that never change.
type Weights interface {
	// Shapes has all tensors. Callers don't change it.
	Shapes() map[string]Shape
	// Read copies the numbers of one of them.
	Read(name string, to []float32)
	// Share gives them without a copy, in memory that must not be written. If half is set they
	// are bfloat16, two in each float32.
	Share(name string) (x []float32, half bool, err error)
	// Digest tells these weights from all others.
	Digest() (string, error)
}

// start is how a description goes along with its Base, which may be nil.
type start struct {
	*Base
	adapted            bool
	shapes             map[string]Shape
	unused             map[string]Shape
	missing, misshapen []string
}

func startOf(n Net) start {
	if n.Base == nil {
		return start{}
	}
	shapes := n.Base.Weights.Shapes()
	return start{Base: n.Base, adapted: len(n.Adapters) > 0, shapes: shapes, unused: maps.Clone(shapes)}
}

// has reports whether the base has a tensor, and notes where it should and doesn't.
func (s *start) has(name string, want Shape) bool {
	if s.Base == nil {
		return false
	}
	got, ok := s.shapes[name]
	delete(s.unused, name)
	switch {
	case ok && got.Equal(want):
		return true
	case !s.Frozen && (within(s.New, name) || !ok && isAdapter(name)):
	case ok:
		s.misshapen = append(s.misshapen, fmt.Sprintf("%s is %s and not %s", name, got.By(), want.By()))
	default:
		s.missing = append(s.missing, name)
	}
	return false
}

// keeps reports whether a tensor is frozen.
func (s *start) keeps(name string) bool {
	return s.Base != nil && (s.Frozen || s.adapted && !within(s.Head, name) && !isAdapter(name))
}

func (s *start) differences() error {
	var found []string
	if len(s.missing) > 0 {
		found = append(found, "they lack "+some(s.missing))
	}
	if len(s.unused) > 0 {
		found = append(found, "the network has no place for "+some(slices.Sorted(maps.Keys(s.unused))))
	}
	if len(s.misshapen) > 0 {
		found = append(found, some(s.misshapen))
	}
	if found == nil {
		return nil
	}
	return fmt.Errorf("the weights are another network's: %s", strings.Join(found, "; "))
}

// stored is a frozen tensor of the base. A Backend with a method Stored is told how to get its values: the
// base's own memory, or a copy of this part where that is not one run of it.
func (b *Builder) stored(name string, s Shape, takesHalf bool, l layout) matrix {
	to, ok := b.to.(interface {
		Stored(name string, s Shape, values func() []float32) (any, error)
	})
	if !ok {
		return matrix{Value: b.piece(Constant, name, s, l, func(to []float32) { b.start.Weights.Read(name, to) }), whole: s}
	}
	x, half, err := b.start.Weights.Share(name)
	if err != nil {
		b.Fail("%w", err)
	}
	whole, c := s, b.cut(l, s)
	pairs := half && takesHalf && (l.axis == 0 || c.Length()%2+c.From%2+c.To%2 == 0) // no part begins or ends within one
	if pairs {
		whole = Shape{s[0], s[1] / 2}
		if c.Axis == 1 {
			c.From, c.To = c.From/2, c.To/2
		}
	}
	own, weights := whole, b.start.Weights
	if l.divided() {
		c.Whole = whole
		own = c.Shape()
	}
	of, err := to.Stored(name, own, func() []float32 {
		all := x
		if half && !pairs {
			all = make([]float32, s.Size())
			weights.Read(name, all)
		}
		switch {
		case !l.divided():
			return all
		case l.plain(0):
			return all[c.From*c.Inner() : c.To*c.Inner()]
		}
		return c.Take(all)
	})
	return matrix{b.value(own, of, err).partOf(whole, l), s, pairs}
}

// within reports whether name is one of layers, or in one.
func within(layers []string, name string) bool {
	return slices.ContainsFunc(layers, func(layer string) bool { return name == layer || strings.HasPrefix(name, layer+".") })
}

// some lists the first few of many, so that an error stays a line.
func some(all []string) string {
	const few = 6
	if len(all) <= few {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:few-1], ", "), len(all)-few+1)
}
