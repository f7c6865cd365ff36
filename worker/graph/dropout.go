package graph

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

var errDropoutWithoutRows = fmt.Errorf("G.Dropout is applied to a node that doesn't have the batch's rows, "+
	"such as a weight: apply it to activations, %s", orOwnLoop)

// replaceDropouts replaces gorgonia's Dropout, which is seeded from the clock, with op.Dropout. strides holds the
// number of consecutive elements per batch row in each dropout's operand, or is nil if that is not known yet.
func (d *description) replaceDropouts(strides []stride) error {
	if strides != nil && len(strides) != len(d.dropouts) {
		return errUnrolled("Dropout")
	}
	for i, n := range d.dropouts {
		size := n.Shape().TotalSize()
		if size%d.rows != 0 {
			return errDropoutWithoutRows
		}
		drop := op.Dropout{P: float32(stockNode{n}.field("probability").Float()), Layer: fmt.Sprintf("gorgonia's Dropout %d", i)}
		if !(stockNode{n}).field("isTraining").Bool() {
			drop.P = 0
		}
		width := size / d.rows
		inner := width
		if strides != nil {
			inner = int(strides[i])
		}
		var c chain
		var y *G.Node
		x := childrenOf(n)[0]
		if inner == width && n.Dims() > 0 && n.Shape()[0] == d.rows {
			y = c.apply(drop, x)
		} else { // op.Dropout needs the batch dimension first
			swap := op.Transpose{Axes: op.DimsOf(1, 0, 2)}
			y = c.apply(drop, c.apply(swap, c.reshape(x, width/inner, d.rows, inner)))
			y = c.reshape(c.apply(swap, y), n.Shape()...)
		}
		if c.err != nil {
			return c.err
		}
		replace(n, y)
	}
	return nil
}
