package rowinput

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// Specs returns the inputs that a server advertises for the model. If the model has no categorical or percentage
// columns, that is the model's own input tensor. Otherwise there is one input per column, because a client cannot
// know how the model numbers the categories or scales the percentages.
func (r *Reader) Specs() (specs []serving.Spec) {
	if len(r.categories) == 0 && !r.percentages {
		return []serving.Spec{r.input}
	}
	for c := range r.Width() {
		s := serving.Spec{Name: r.Name(c), Type: serving.BYTES, Shape: []int{serving.Open, 1}}
		if !r.Categorical(c) && r.Kind(c) == "" && !text.Percentage(r.formats[c].Unit) {
			s.Type = serving.FP32
		}
		specs = append(specs, s)
	}
	return specs
}

// Encoded reports whether an Open Inference Protocol request holds the model's own input tensor, with categories as
// indexes, rather than one tensor per column.
func (r *Reader) Encoded(in []serving.Tensor) bool {
	return len(in) == 0 || len(in) == 1 && in[0].Name == r.input.Name && (in[0].Type == serving.FP32 || r.Name(0) != r.input.Name)
}

// Indexed returns the name of the first categorical column, or "" if there is none.
func (r *Reader) Indexed() string {
	if len(r.categories) == 0 {
		return ""
	}
	return r.Name(slices.Min(slices.Collect(maps.Keys(r.categories))))
}

// Read converts an Open Inference Protocol request to the model's input. A request that already holds that input
// (see [Reader.Encoded]) is returned unchanged.
func (r *Reader) Read(in []serving.Tensor) ([]serving.Tensor, error) {
	if r.Encoded(in) {
		return in, r.checkIndices(in)
	}
	b, err := r.Tensors(in)
	if err != nil {
		return nil, err
	}
	return b.Input(0, b.Len(), nil), nil
}

// checkIndices returns an error if a request that holds the model's own input tensor (see Reader.Encoded) has an
// invalid category index. The model would silently treat it as a missing value.
func (r *Reader) checkIndices(in []serving.Tensor) error {
	if len(r.categories) == 0 || len(in) == 0 || r.input.Check(&in[0]) != nil {
		return nil // the caller checks types and shapes
	}
	counts := make([]int, r.Width())
	for c := range r.categories {
		counts[c] = len(r.about.Table.Categories[r.Name(c)])
	}
	for at := range len(in[0].Data) / 4 {
		c, v := at%len(counts), float64(math.Float32frombits(binary.LittleEndian.Uint32(in[0].Data[4*at:])))
		if counts[c] > 0 && v == v && (v < 0 || v >= float64(counts[c]) || v != math.Trunc(v)) {
			return fmt.Errorf("row %d, column %q: %s takes the index of a category, from 0 to %d, not %v: "+
				"send an input for each column, with the categories themselves",
				at/len(counts)+1, r.Name(c), r.input.Name, counts[c]-1, float32(v))
		}
	}
	return nil
}

// Tensors parses an Open Inference Protocol request that has one string or numeric tensor per column.
func (r *Reader) Tensors(in []serving.Tensor) (*Rows, error) {
	names, size := make([]string, len(in)), 0
	for k, t := range in {
		names[k], size = t.Name, size+len(t.Data)
	}
	columns, err := r.Find(names)
	if err != nil {
		return nil, fmt.Errorf("the request %w: send an input for each column, or %s with all", err, r.input.Name)
	}
	rows := in[0].Rows()
	if err := r.checkSize(rows, size); err != nil {
		return nil, err
	}
	for k, t := range in {
		if n := t.Type.Count(t.Data); columns[k] >= 0 && (rows < 1 || t.Rows() != rows || n != rows) {
			return nil, fmt.Errorf("input %s has %d values of shape %v: want one for each of %d rows", t.Name, n, t.Shape, max(rows, 1))
		}
	}
	b, rest := r.request(), slices.Clone(in)
	for range rows {
		b.Next()
		for k, c := range columns {
			if c < 0 {
				continue
			}
			set := b.Literal
			if rest[k].Type == serving.BYTES {
				set = b.Text
			}
			if err := set(c, shift(&rest[k])); err != nil {
				return nil, fmt.Errorf("row %d: %w", b.Len(), err)
			}
		}
	}
	r.warnUnseen(b)
	return b, nil
}

// shift removes the first element from t's data and returns it as text. The data must hold at least one complete
// element.
func shift(t *serving.Tensor) string {
	data := t.Data
	if t.Type == serving.BYTES {
		end := 4 + binary.LittleEndian.Uint32(data)
		t.Data = data[end:]
		return string(data[4:end])
	}
	t.Data = data[t.Type.Bytes():]
	field, _ := numeric.AppendText(make([]byte, 0, 32), t.Type, data, 0)
	return string(field)
}
