// Package packing runs a compiled program on the leading positions of each sequence only, and skips the padding.
//
// A packed tensor keeps its shape, B × T × …, and its place in the program's memory, but holds the first lengths[r]
// positions of each row r back to back. The rest of its memory is undefined:
//
//	padded   | a a a . . | b . . . . | c c . . . |
//	packed   | a a a b c   c ? ? ? ?   ? ? ? ? ? |     lengths 3, 1, 2
//
// The lengths are an ordinary tensor, which the program computes from its inputs with [Lengths]. One program and
// one memory plan therefore serve every batch. [Pack] and [Unpack] convert between the two forms, and
// [Layout.Apply] makes ordinary operators run on packed tensors.
package packing

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// Lengths is an operator that returns the length of each sequence without its trailing padding. Each operand has
// shape batch × sequence, such as labels or an attention mask, and marks the positions that must be computed. A
// sequence ends at its last marked position.
type Lengths struct {
	Labels int // the first Labels operands mark a position unless they are negative there; the others unless they are 0
	Least  int // the minimum length; at least 1
}

// Shape returns a shape with one length per row.
func (Lengths) Shape(in []op.Shape) (op.Shape, error) {
	if len(in) == 0 || len(in[0]) < 2 {
		return nil, fmt.Errorf("sequence lengths of %v: want at least one operand of batch × sequence", in)
	}
	return op.Shape{in[0][0]}, nil
}

// Backward returns no gradients.
func (Lengths) Backward(in []op.Shape) op.Backward { return noGradients(in) }

// Run finds the last marked position of each row.
func (l Lengths) Run(c *op.Call) {
	rows := len(c.Out.Data)
	for r := range rows {
		length := l.Least
		for i, in := range c.In {
			positions := len(in.Data) / rows
			for at, x := range in.Data[r*positions:][:positions] {
				if i < l.Labels && !(x < 0) || i >= l.Labels && x != 0 {
					length = max(length, at+1)
				}
			}
		}
		c.Out.Data[r] = float32(length)
	}
}

// Pack is an operator that removes the padding from a batch of sequences, and stores them back to back. Its second
// operand holds the sequence lengths.
type Pack struct{ conversion }

// Run moves the rows together, starting with the first.
func (Pack) Run(c *op.Call) {
	positions, width := c.Out.Shape[1], c.Out.Shape[2:].Size()
	at := 0
	for r, length := range c.In[1].Data {
		at += copy(c.Out.Data[at:], c.In[0].Data[r*positions*width:][:int(length)*width])
	}
}

// Unpack is an operator that reverses [Pack]: it pads each sequence to the full length with zeros. Its second
// operand holds the sequence lengths.
type Unpack struct{ conversion }

// Run moves the rows apart, starting with the last.
func (Unpack) Run(c *op.Call) {
	positions, width := c.Out.Shape[1], c.Out.Shape[2:].Size()
	end := total(c.In[1].Data) * width
	for r, length := range slices.Backward(c.In[1].Data) {
		row, n := c.Out.Data[r*positions*width:][:positions*width], int(length)*width
		copy(row, c.In[0].Data[end-n:end])
		clear(row[n:])
		end -= n
	}
}

// conversion has the methods that Pack and Unpack share. Both are added to a program after it has been
// differentiated, so they have no gradients.
type conversion struct{}

func (conversion) Shape(in []op.Shape) (op.Shape, error) {
	if len(in) != 2 || len(in[0]) < 2 || !in[1].Equal(in[0][:1]) {
		return nil, fmt.Errorf("packing of %v: want batch × sequence × …, and one length per row", in)
	}
	return in[0], nil
}

func (conversion) Backward(in []op.Shape) op.Backward { return noGradients(in) }

func (conversion) InPlace() {}

func noGradients(in []op.Shape) op.Backward {
	return op.Backward{Of: slices.Repeat([]int{op.None}, len(in))}
}

// total returns the sum of the lengths.
func total(lengths []float32) (tokens int) {
	for _, length := range lengths {
		tokens += int(length)
	}
	return tokens
}
