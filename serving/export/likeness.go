package export

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/data"
)

// likeness is what m is asked and answers, by a thousand samples from all over the data set.
func likeness(m *onnx.Model, s Samples, steps []data.Scaling) ([]baseline.Distribution, error) {
	if s == nil || !plain(m) {
		return nil, nil
	}
	e, err := engine.Load(m)
	if err != nil {
		return nil, nil // another runtime may know the operator; to save the model matters more
	}
	const most, batch = 1000, 100
	n := min(s.Len(), most)
	cells := make([][]float32, len(s.Widths()))
	for i, width := range s.Widths() {
		cells[i] = make([]float32, width)
	}
	input := e.Inputs()[0]
	if len(cells) == 0 || len(cells[0]) != input.Row() {
		return nil, fmt.Errorf("the samples have %v numbers, of which the first column must be the network's input: want %d", s.Widths(), input.Row())
	}
	var batches [][]serving.Tensor
	for i := range n {
		if i%batch == 0 {
			shape := append([]int{0}, input.Shape[1:]...)
			batches = append(batches, []serving.Tensor{{Name: input.Name, Type: input.Type, Shape: shape}})
		}
		if err := s.Row(i*s.Len()/n, cells...); err != nil {
			return nil, err
		}
		raw(cells[0], steps)
		t := &batches[len(batches)-1][0]
		t.Shape[0]++
		t.Data = append(t.Data, floats(cells[0])...)
	}
	return baseline.Measure(e, batches)
}
