package nn

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Base is a pretrained model from which a network takes its initial weights. Tensors are matched by name, and the
// network and the Base must have the same tensors. Otherwise Build returns an error that lists the missing,
// unexpected and misshapen ones.
//
// Frozen tensors stay in the memory of Weights. They are neither sent to other ranks nor saved in checkpoints.
type Base struct {
	Weights Weights
	Head    []string // Head names the layers that are fully trained alongside the LoRA adapters.
	New     []string // New names the layers that use their Init if Weights lacks them or has a different shape.
	Frozen  bool     // freezes all tensors, including adapters
	Notice  string   // optional message about these weights, which a job logs once
}

// Weights is a read-only set of named tensors, like a PyTorch state dict.
type Weights interface {
	// Shapes returns the shape of every tensor, by name. Callers must not modify the map.
	Shapes() map[string]Shape
	// Read copies the values of the named tensor into to.
	Read(name string, to []float32)
	// Share returns the values of the named tensor without copying them. The memory must not be written. If half is
	// true, the values are bfloat16, packed two per float32.
	Share(name string) (x []float32, half bool, err error)
	// Digest returns a checksum that identifies these weights.
	Digest() (string, error)
}

// baseMatcher matches a network's tensors with those of its Base while the network is built. The Base may be nil.
type baseMatcher struct {
	*Base
	adapted            bool
	shapes             map[string]Shape
	unused             map[string]Shape
	missing, misshapen []string
}

func newBaseMatcher(n Net) baseMatcher {
	if n.Base == nil {
		return baseMatcher{}
	}
	shapes := n.Base.Weights.Shapes()
	return baseMatcher{Base: n.Base, adapted: len(n.Adapters) > 0, shapes: shapes, unused: maps.Clone(shapes)}
}

// has reports whether the pretrained weights include a tensor with this name and shape. If they don't, and the
// tensor is required, has records the mismatch for the error that Build returns.
func (s *baseMatcher) has(name string, want Shape) bool {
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
		s.misshapen = append(s.misshapen, fmt.Sprintf("%s has shape %s, want %s", name, got.By(), want.By()))
	default:
		s.missing = append(s.missing, name)
	}
	return false
}

// freezes reports whether the Base excludes the named tensor from training, either because Base.Frozen is set or
// because only the LoRA adapters and the Head are trained.
func (s *baseMatcher) freezes(name string) bool {
	return s.Base != nil && (s.Frozen || s.adapted && !within(s.Head, name) && !isAdapter(name))
}

func (s *baseMatcher) differences() error {
	var found []string
	if len(s.missing) > 0 {
		found = append(found, "missing tensors: "+abbreviate(s.missing))
	}
	if len(s.unused) > 0 {
		found = append(found, "unexpected tensors: "+abbreviate(slices.Sorted(maps.Keys(s.unused))))
	}
	if len(s.misshapen) > 0 {
		found = append(found, abbreviate(s.misshapen))
	}
	if found == nil {
		return nil
	}
	return fmt.Errorf("the pretrained weights do not match the network: %s", strings.Join(found, "; "))
}

// stored declares a frozen tensor of the pretrained model (Base). If the Backend has a Stored method, that method
// receives a function that loads the values on demand. The function returns the Base's own memory where possible.
// It returns a copy if the values need conversion, or if this rank's shard is not contiguous.
func (b *Builder) stored(name string, s Shape, takesHalf bool, l layout) matrix {
	to, ok := b.to.(interface {
		Stored(name string, s Shape, values func() []float32) (any, error)
	})
	if !ok {
		return matrix{Value: b.declareShard(Constant, name, s, l, func(to []float32) { b.base.Weights.Read(name, to) }), whole: s}
	}
	x, half, err := b.base.Weights.Share(name)
	if err != nil {
		b.Fail("%w", err)
	}
	whole, c := s, b.cut(l, s)
	pairs := half && takesHalf && (l.axis == 0 || c.Length()%2+c.From%2+c.To%2 == 0) // no shard boundary may split a bfloat16 pair
	if pairs {
		whole = Shape{s[0], s[1] / 2}
		if c.Axis == 1 {
			c.From, c.To = c.From/2, c.To/2
		}
	}
	own, weights := whole, b.base.Weights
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
	return matrix{b.value(own, of, err).shardOf(whole, l), s, pairs}
}

// within reports whether the dotted name equals one of the given layer names, or names something inside such a
// layer.
func within(layers []string, name string) bool {
	return slices.ContainsFunc(layers, func(layer string) bool { return name == layer || strings.HasPrefix(name, layer+".") })
}

// abbreviate joins the first few items of all, so that an error message fits on one line.
func abbreviate(all []string) string {
	const few = 6
	if len(all) <= few {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:few-1], ", "), len(all)-few+1)
}
