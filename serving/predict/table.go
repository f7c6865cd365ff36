package predict

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/npy"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// table reads rows of numbers from Parquet columns or from an array whose first dimension is the rows.
type table struct {
	plan    *Plan
	specs   []serving.Spec
	rows    int
	numbers data.Column
}

func openTable(p *Plan, specs []serving.Spec) (*table, error) {
	t := &table{plan: p, specs: specs}
	path, err := p.file.Local()
	if err != nil {
		return nil, p.fail(err)
	}
	if p.file.Format == tablefile.Parquet {
		file, err := parquet.Open(path)
		if err != nil {
			return nil, err
		}
		names := file.Names()
		if err := p.adopt(names, specs); err != nil {
			return nil, err
		}
		at, err := choose(p.Input, names, p.Columns, specs)
		if err != nil {
			return nil, err
		}
		var chosen []string
		for _, k := range at {
			chosen = append(chosen, names[k])
		}
		read := file.Numbers
		if len(p.Missing) > 0 {
			read = file.NumbersOrNaN
		}
		numbers, err := read(chosen...)
		if err != nil {
			return nil, err
		}
		t.numbers, t.rows = numbers, numbers.Len()
		return t, nil
	}
	array, err := npy.Open(path)
	if err != nil {
		return nil, err
	}
	if len(p.Columns) > 0 || len(specs) != 1 {
		return nil, fmt.Errorf("%s: an array can only be passed whole to a model with one input: give a .csv or .parquet file", p.Input)
	}
	if want := specs[0].Row(); array.Width() != want {
		return nil, fmt.Errorf("%s has %d values per row (shape %v), the model's input %s takes %d", p.Input, array.Width(), array.Shape, specs[0].Name, want)
	}
	t.numbers, t.rows = array, array.Len()
	return t, nil
}

func (t *table) read(part int) ([]serving.Tensor, error) {
	lo, hi := t.plan.span(part)
	in := empty(t.specs, hi-lo)
	row := make([]float32, t.numbers.Width())
	for i := lo; i < hi; i++ {
		if err := t.numbers.Read(i, row); err != nil {
			return nil, err
		}
		if err := t.plan.fill(row); err != nil {
			return nil, err
		}
		rest := row
		for k, spec := range t.specs {
			for _, v := range rest[:spec.Row()] {
				var err error
				if in[k].Data, err = appendValue(in[k].Data, v, spec.Type); err != nil {
					return nil, fmt.Errorf("%s, row %d: input %s: %w", t.plan.Input, i+1, spec.Name, err)
				}
			}
			rest = rest[spec.Row():]
		}
	}
	return in, nil
}

// appendValue appends v to out as a tensor element of type t. It returns an error if v is not valid for t, such as
// a fraction for an integer type.
func appendValue(out []byte, v float32, t serving.Type) ([]byte, error) {
	switch t {
	case serving.FP32:
		return binary.LittleEndian.AppendUint32(out, math.Float32bits(v)), nil
	case serving.FP64:
		return binary.LittleEndian.AppendUint64(out, math.Float64bits(float64(v))), nil
	}
	if v == 0 {
		v = 0 // integers have no negative zero
	}
	more, err := v2.AppendNumber(out, strconv.FormatFloat(float64(v), 'f', -1, 32), t)
	if err != nil {
		return nil, fmt.Errorf("%v is not a valid %s", v, t)
	}
	return more, nil
}
