package predict

import (
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/npy"
)

// arrayCells reads a NumPy array whose first axis is the rows.
type arrayCells struct {
	plan  *Plan
	array *data.Array
	shape []int // of a row
}

var arrayTypes = map[data.Kind]serving.Type{
	data.Uint8: serving.UINT8, data.Uint16: serving.UINT16, data.Uint32: serving.UINT32, data.Uint64: serving.UINT64,
	data.Int8: serving.INT8, data.Int16: serving.INT16, data.Int32: serving.INT32, data.Int64: serving.INT64,
	data.Float16: serving.FP16, data.Float32: serving.FP32, data.Float64: serving.FP64,
}

func openArrayCells(p *Plan) (cells, error) {
	path, err := p.file.Local()
	if err != nil {
		return nil, p.fail(err)
	}
	array, err := npy.Open(path)
	if err != nil {
		return nil, err
	}
	a := arrayCells{p, array, array.Shape[1:]}
	_, input, _, width := rowinput.InputOf(p.reader, 0)
	if p.Tabular { // gorun learn flattens an array's rows
		a.shape = []int{array.Width()}
	} else if len(p.Columns) > 0 || width != p.reader.Width() || input.Type == serving.BYTES {
		return nil, fmt.Errorf("%s: an array can only be passed whole to a model with one numeric input: give a .csv or .parquet file", p.Input)
	}
	if _, err := rowinput.Fit(input, a.shape); err != nil {
		return nil, fmt.Errorf("%s has the shape %v: %w", p.Input, array.Shape, err)
	}
	return a, nil
}

func (a arrayCells) add(part int, to *rowinput.Rows) (err error) {
	if a.array.File != nil {
		defer a.array.File.Guard(debug.SetPanicOnFault(true), &err)
	}
	t := serving.Tensor{Type: arrayTypes[a.array.Kind], Shape: a.shape}
	for row, hi := a.plan.span(part); row < hi; row++ {
		if t.Data = a.array.Item(row); a.array.BigEndian {
			t.Data = slices.Clone(t.Data)
			for element := range slices.Chunk(t.Data, t.Type.Bytes()) {
				slices.Reverse(element)
			}
		}
		to.Next()
		if err := rowinput.SetArray(to, 0, t, false); err != nil {
			return a.plan.inRow(row, err)
		}
	}
	return nil
}

func (a arrayCells) keep(int, []string) ([][]string, error) {
	return nil, fmt.Errorf("%s: an array has no columns to keep", a.plan.Input)
}
