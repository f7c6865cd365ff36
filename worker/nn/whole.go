package nn

import "strings"

// Whole offers a layer to the Backend in one piece, in a form of its own, such as a graph of ONNX. A
// Backend takes it by a method Whole(piece any, operands []Value) (any, error). Where it has none, ok is
// false, and the layer describes its operators.
func (b *Builder) Whole(piece any, result Shape, operands ...Value) (y Value, ok bool) {
	to, ok := b.to.(interface {
		Whole(piece any, operands []Value) (any, error)
	})
	if !ok {
		return Value{}, false
	}
	of, err := to.Whole(piece, operands)
	return b.value(result, of, err), true
}

// Unnumbered is b for a layer whose parameters bring their own names. Its place in a Sequential is left
// out of them, and a Name is not.
func (b *Builder) Unnumbered() *Builder {
	inner := *b
	for inner.path != "" {
		last := strings.LastIndex(inner.path, ".")
		if strings.Trim(inner.path[last+1:], "0123456789") != "" {
			break
		}
		inner.path = inner.path[:max(last, 0)]
	}
	return &inner
}
