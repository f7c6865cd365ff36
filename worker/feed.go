package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
)

// A Row reads a sample of the data set into one row of each of the model's inputs.
type Row func(sample int, inputs ...[]float32) error

// A feed writes samples into a model's inputs.
type feed struct {
	mask     []float32
	inputs   []matrix
	targets  matrix      // the input whose negative values the loss ignores, if any
	numbered []numbering // inputs that accept only a range of indices
	cells    [][]float32 // one row of each input, passed to a Row
}

type matrix struct {
	name  string
	data  []float32
	width int
}

// pad fills the rows after the first n with copies of the first row. Padding rows are masked out, which works only
// if the model's results for them are finite. If n is 0, the rows of an earlier step remain.
func (m matrix) pad(n int) {
	if n == 0 {
		return
	}
	for at := n * m.width; at < len(m.data); at += m.width {
		copy(m.data[at:at+m.width], m.data)
	}
}

// newFeed returns a feed for the model's inputs as currently compiled.
func newFeed(m Model) (*feed, error) {
	f := &feed{mask: m.Mask(), numbered: numberings(m)}
	for _, in := range m.Inputs() {
		if in.Data.Type != kernels.Float32 || m.Rows() == 0 || in.Data.Len()%m.Rows() != 0 {
			return nil, fmt.Errorf("input %s: %v%v is not %d rows of float32", in.Name, in.Data.Type, in.Shape, m.Rows())
		}
		f.inputs = append(f.inputs, matrix{in.Name, kernels.As[float32](in.Data), in.Data.Len() / m.Rows()})
	}
	f.targets = ignorableTargets(m, f.inputs)
	f.cells = make([][]float32, len(f.inputs))
	return f, nil
}

// row returns a row of an input, or nil if the model has no inputs.
func (f *feed) row(input, row int) []float32 {
	if len(f.inputs) == 0 {
		return nil
	}
	in := f.inputs[input]
	return in.data[row*in.width:][:in.width]
}

// widths returns the width of each input.
func (f *feed) widths() (w []int) {
	for _, in := range f.inputs {
		w = append(w, in.width)
	}
	return w
}

// take copies the prefetched rows [lo, hi) into the inputs and masks the remaining rows.
func (f *feed) take(p *rowBuffers, lo, hi int) {
	for k, in := range f.inputs {
		copy(in.data, p.inputs[k][lo*in.width:hi*in.width])
		in.pad(hi - lo)
	}
	f.count(hi - lo)
}

// count sets the model's mask so that the first n rows count as samples and the remaining rows as padding.
func (f *feed) count(n int) {
	for i := range f.mask {
		f.mask[i] = 0
		if i < n {
			f.mask[i] = 1
		}
	}
}

// fill reads one sample per row and masks the remaining rows.
func (f *feed) fill(samples []int, read Row) error {
	clear(f.mask)
	for i, sample := range samples {
		for k, in := range f.inputs {
			f.cells[k] = in.data[i*in.width : (i+1)*in.width : (i+1)*in.width]
		}
		f.mask[i] = 1
		if err := read(sample, f.cells...); err != nil {
			return fmt.Errorf("sample %d: %w", sample, err)
		}
		if err := f.check(sample, f.cells); err != nil {
			return err
		}
	}
	for _, in := range f.inputs {
		in.pad(len(samples))
	}
	return nil
}
