package export

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/engine"
)

// measureBaseline computes the bundle's drift baseline: the distributions of model d's inputs and outputs over up
// to 1,000 samples spread across the data set.
func (t *Trained) measureBaseline(d *skeleton) ([]baseline.Distribution, error) {
	s := t.Samples
	if s == nil || d.foreignInputs() {
		return nil, nil
	}
	e, err := engine.Load(d.Model)
	if err != nil || !slices.Contains(e.Inputs()[0].Shape, serving.Open) {
		return nil, nil // save without a baseline; another runtime may support the model
	}
	const most, batch = 1000, 100
	n := min(s.Len(), most)
	cells := make([][]float32, len(s.Widths()))
	for i, width := range s.Widths() {
		cells[i] = make([]float32, width)
	}
	var batches [][]serving.Tensor
	for i := range n {
		if i%batch == 0 {
			var empty []serving.Tensor
			for _, input := range e.Inputs() {
				shape := append([]int{0}, input.Shape[1:]...)
				empty = append(empty, serving.Tensor{Name: input.Name, Type: input.Type, Shape: shape})
			}
			batches = append(batches, empty)
		}
		if err := s.Row(baseline.Pick(i, n, s.Len()), cells...); err != nil {
			return nil, err
		}
		for k, p := range d.ports {
			row, to := cells[p.Column], &batches[len(batches)-1][k]
			raw(row, t.scalings(d, k))
			to.Shape[0]++
			if !p.Integer {
				to.Data = append(to.Data, floats(row)...)
				continue
			}
			for _, v := range row {
				to.Data = binary.LittleEndian.AppendUint64(to.Data, uint64(int64(v)))
			}
		}
	}
	return baseline.Measure(e, batches)
}

// checkSamples returns an error if t.Samples has no column of the right width for one of the inputs of model d.
func (t *Trained) checkSamples(d *skeleton) error {
	if t.Samples == nil || d.foreignInputs() {
		return nil
	}
	widths := t.Samples.Widths()
	for i, p := range d.ports {
		want := p.Shape[min(1, len(p.Shape)):].Size()
		switch {
		case p.Column < len(widths) && widths[p.Column] == want:
		case p.Column == 0:
			return fmt.Errorf("the samples have column widths %v, but the first column is the network's input: want %d",
				widths, want)
		default:
			return fmt.Errorf("the samples have column widths %v, but column %d is the input %s: want %d",
				widths, p.Column, d.Inputs[i].Name, want)
		}
	}
	return nil
}
