package graph

import (
	"errors"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// maxExtraRows limits the search for a number of rows at which gorgonia does not merge unnamed nodes.
const maxExtraRows = 8

// describeAtLeast is like describe, but may build the graph for a few more rows, which serve as padding. This is
// needed if an unnamed input would have the same shape as another unnamed node, because gorgonia would merge the
// two. It is also often needed for a batch size of 1, at which gorgonia turns tensors into scalars.
func (s *source) describeAtLeast(rows int, params, states []worker.Tensor) (*description, error) {
	if s.analysis != nil && s.analysis.scalar {
		rows = max(rows, 2)
	}
	d, err := s.describe(rows, params, states)
	if s.analysis == nil && (errors.Is(err, errUnnamed) || errors.As(err, new(mergedError))) {
		rows = unusualRows
		d, err = s.describe(rows, params, states)
	}
	if err != nil && rows == 1 {
		rows = 2
		d, err = s.describe(rows, params, states)
	}
	for extra := 1; extra <= maxExtraRows && errors.As(err, new(mergedError)); extra++ {
		d, err = s.describe(rows+extra, params, states)
	}
	return d, err
}

// trim restricts a graph that was built with padding rows to the given number of leading rows. It masks the other
// rows, and returns nodes for the outputs and losses of the leading ones.
func (d *description) trim(rows int) (outputs, losses *G.Node, err error) {
	if rows == d.rows {
		return d.Outputs, d.Losses, nil
	}
	clear(d.memory[d.mask][rows:])
	var c chain
	first := op.Slice{End: rows, Step: 1}
	if outputs = d.Outputs; outputs.Dims() > 0 && outputs.Shape()[0] == d.rows {
		outputs = c.apply(first, outputs)
	}
	losses = c.apply(first, c.reshape(d.Losses, d.rows))
	return outputs, losses, c.err
}

// pad copies the first row of each input into the padding rows, so that their gradients are finite.
func (d *description) pad(rows int) {
	for _, n := range d.Inputs {
		data := d.memory[n]
		width := len(data) / d.rows
		for at := rows * width; at < len(data); at += width {
			copy(data[at:], data[:width])
		}
	}
}

// samples returns the number of rows that are not padding.
func (d *description) samples() (n float64) {
	for _, weight := range d.memory[d.mask] {
		n += float64(weight)
	}
	return n
}
