package nn

import "strings"

// Whole offers an entire layer to the Backend in a native form, such as an ONNX graph. A Backend accepts it by
// implementing Whole(piece any, operands []Value) (any, error). If the Backend has no such method, ok is false, and
// the layer must declare its operators one by one.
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

// Unnumbered returns a Builder for a layer whose parameters already have full names, such as those of a pretrained
// model. Normally a parameter's name is prefixed with its layer's position in a Sequential. Unnumbered drops those
// trailing indices from the prefix, but keeps a prefix that was set with Name.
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
