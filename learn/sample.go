package learn

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// A sample has so many rows and cells at most. Where so few rows would fit, there is none.
const (
	sampleRows  = 1000
	sampleCells = 1 << 20
	sampleLeast = 32
)

// sample is rows from all over the table, dense, the same on any number of ranks. It is collective.
func sample(s *worker.Session, t *table.Table) ([]float32, error) {
	width := len(t.Columns())
	if width == 0 || sampleCells/width < sampleLeast {
		return nil, nil
	}
	blocks, err := t.Share(s)
	if err != nil {
		return nil, err
	}
	n := min(t.Rows(), sampleRows, sampleCells/width)
	// One rank has each row and the others add zeros to its bits, which so stay as they are.
	bits := make([]int32, n*width)
	for i := range n {
		number := i * t.Rows() / n
		for len(blocks) > 0 && blocks[0].First+blocks[0].Rows <= number {
			blocks = blocks[1:]
		}
		if len(blocks) == 0 || blocks[0].First > number {
			continue
		}
		b, row, to := &blocks[0], number-blocks[0].First, bits[i*width:][:width]
		if t.Sparse() {
			for k := b.Starts[row]; k < b.Starts[row+1]; k++ {
				to[b.Index[k]] = int32(math.Float32bits(b.Values[k]))
			}
			continue
		}
		for c, v := range b.Dense[row*width:][:width] {
			to[c] = int32(math.Float32bits(v))
		}
	}
	if err := s.AllSum(kernels.Of(bits)); err != nil {
		return nil, err
	}
	cells := make([]float32, len(bits))
	for i, b := range bits {
		cells[i] = math.Float32frombits(uint32(b))
	}
	return cells, nil
}

// input is rows as a model takes them.
func input(cells []float32, width int) []serving.Tensor {
	return []serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{len(cells) / width, width}, Data: kernels.Of(cells).Bytes}}
}

// likeness is what m is asked and answers, by the names of columns and classes. Categories are left
// out, because the mean of their indices says nothing. Their counts go with the next distribution.
func likeness(m *onnx.Model, cells []float32, p *bundle.Preprocessing) ([]baseline.Distribution, error) {
	if len(cells) == 0 {
		return nil, nil
	}
	e, err := engine.Load(m)
	if err != nil {
		return nil, err
	}
	return measure(e, cells, p)
}

// measure is likeness, by a model that is ready to answer.
func measure(e serving.Model, cells []float32, p *bundle.Preprocessing) ([]baseline.Distribution, error) {
	var batches [][]serving.Tensor
	const batch = 16 // small, because a chain may widen a row by far
	for part := range slices.Chunk(cells, batch*p.Width()) {
		batches = append(batches, input(part, p.Width()))
	}
	categorical := make([]bool, p.Width())
	for at := range categorical {
		categorical[at] = p.Table.Categories[p.Column(at)] != nil
	}
	all, err := baseline.MeasureTable(e, batches, categorical)
	var kept []baseline.Distribution
	var counted []baseline.Column // of categories
	for _, d := range all {
		of, number, _ := strings.Cut(d.Name, ".")
		at, pooled := strconv.Atoi(number)
		switch {
		case of == "input" && (pooled == nil || p.Width() == 1):
			if d.Name = p.Column(at); p.Table.Categories[d.Name] != nil {
				counted = append(counted, d.Columns...)
				continue
			}
		case of == "probabilities" && pooled == nil:
			d.Name = "probability." + p.Labels[at]
		}
		d.Columns, counted = append(counted, d.Columns...), nil
		kept = append(kept, d)
	}
	return kept, err
}

// needsAll reports whether a graph has no scores for a row whose values are missing.
func needsAll(scores *onnx.Model) (bool, error) {
	e, err := engine.Load(scores)
	if err != nil {
		return false, err
	}
	width := widthOf(scores.Inputs)
	out, err := e.Run(input(slices.Repeat([]float32{float32(math.NaN())}, width), width))
	if err != nil {
		return false, err
	}
	answers := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data})
	return slices.ContainsFunc(answers, func(v float32) bool { return v != v }), nil
}
