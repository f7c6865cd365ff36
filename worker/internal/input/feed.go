// Package input fills a model's inputs with samples. A Sampling says which samples each step trains on, and Shares
// divides them among the ranks. A Feed writes them into the model, directly or from a Prefetch that reads ahead.
package input

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A ReadFunc reads a sample of the data set into one row of each of the model's inputs.
type ReadFunc = func(sample int, inputs ...[]float32) error

// Data is a data set, as worker.Data documents it.
type Data interface {
	Len() int
	Row(sample int, inputs ...[]float32) error
}

// A Model has the buffers that a Feed writes to, as worker.Model documents them.
type Model interface {
	Rows() int
	Inputs() []tensor.Tensor
	Mask() []float32
}

// A Feed writes samples into a model's inputs.
type Feed struct {
	rows    int
	mask    []float32
	inputs  []matrix
	targets matrix         // the input whose negative values the loss ignores, if any
	indexed []indexedInput // inputs that accept only a range of indices
	cells   [][]float32    // one row of each input, passed to a ReadFunc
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

// NewFeed returns a Feed for m's inputs as currently compiled. indices holds the valid range of each input, and may
// be nil.
func NewFeed(m Model, indices []Index) (*Feed, error) {
	f := &Feed{rows: m.Rows(), mask: m.Mask(), indexed: indexedInputs(indices)}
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

// Row returns a row of an input, or nil if the model has no inputs.
func (f *Feed) Row(input, row int) []float32 {
	if len(f.inputs) == 0 {
		return nil
	}
	in := f.inputs[input]
	return in.data[row*in.width:][:in.width]
}

// Names returns the name of each input.
func (f *Feed) Names() (names []string) {
	for _, in := range f.inputs {
		names = append(names, in.name)
	}
	return names
}

// Widths returns the width of each input.
func (f *Feed) Widths() (w []int) {
	for _, in := range f.inputs {
		w = append(w, in.width)
	}
	return w
}

// Take copies the prefetched rows [lo, hi) into the inputs and masks the remaining rows.
func (f *Feed) Take(p *Batch, lo, hi int) {
	for k, in := range f.inputs {
		copy(in.data, p.inputs[k][lo*in.width:hi*in.width])
		in.pad(hi - lo)
	}
	f.SetMask(hi - lo)
}

// SetMask sets the model's mask so that the first n rows count as samples and the remaining rows as padding.
func (f *Feed) SetMask(n int) {
	for i := range f.mask {
		f.mask[i] = 0
		if i < n {
			f.mask[i] = 1
		}
	}
}

// Fill reads one sample per row and masks the remaining rows.
func (f *Feed) Fill(samples []int, read ReadFunc) error {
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

// Load reads the given samples into b. There may be more samples than the model's batch size. Load uses the model's
// inputs as scratch space, and so overwrites them.
func (f *Feed) Load(b *Batch, samples []int, read ReadFunc) error {
	if b.inputs == nil {
		b.inputs = make([][]float32, len(f.inputs))
	}
	b.samples = samples
	for k, in := range f.inputs {
		n := len(samples) * in.width
		b.inputs[k] = slices.Grow(b.inputs[k][:0], n)[:n]
	}
	for lo := 0; lo < len(samples); lo += f.rows {
		if err := f.Fill(samples[lo:min(lo+f.rows, len(samples))], read); err != nil {
			return err
		}
		for k, in := range f.inputs {
			copy(b.inputs[k][lo*in.width:], in.data)
		}
	}
	return nil
}
