package tabular

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// A request may grow to 64 MiB when it is made dense, or to 4 bytes for each of its own.
const requestBytes = 64 << 20

// fits refuses more rows than a request of so many bytes may grow to.
func (r *Reader) fits(rows, bytes int) error {
	if most := max(requestBytes, 4*int64(bytes)) / r.Bytes(1); int64(rows) > max(most, 1) {
		return fmt.Errorf("the model has %d columns, so that a request takes %d rows at most: send fewer", r.Width(), max(most, 1))
	}
	return nil
}

// Objects reads the rows of a request, each of which is valid JSON.
func (r *Reader) Objects(rows []json.RawMessage) (*Rows, error) {
	size := 0
	for _, row := range rows {
		size += len(row)
	}
	if err := r.fits(len(rows), size); err != nil {
		return nil, err
	}
	b := r.Rows()
	for i, row := range rows {
		if err := b.JSON(row); err != nil {
			return nil, fmt.Errorf("row %d: %w", i+1, err)
		}
	}
	if err := b.Absent(); err != nil {
		return nil, fmt.Errorf("the request %w: send null for a missing value", err)
	}
	r.tell(b)
	return b, nil
}

// CSV reads the rows of a request. Its first line names the columns, as headed tells, or else all lines
// have them in the model's order.
func (r *Reader) CSV(body []byte) (b *Rows, headed bool, err error) {
	form, err := text.SurveyTable(bytes.NewReader(body), "", 0)
	if err != nil {
		return nil, false, fmt.Errorf("the request: %w", err)
	}
	lines, err := form.Rows(bytes.NewReader(body), text.Place{})
	if err != nil {
		return nil, false, err
	}
	b = r.Rows()
	if lines.Keep(text.AllEmpty); r.about.Table.Complete {
		lines.Keep(text.InnerEmpty)
	}
	var columns []int
	above := 0 // empty rows above the first line, which are rows unless that is a header
	for {
		fields, err := lines.Read()
		if err == nil && columns == nil && strings.Join(fields, "") == "" {
			if len(fields) == r.Width() {
				above++
			}
			continue
		}
		if errors.Is(err, io.EOF) && columns == nil && above > 0 {
			fields, err, above = make([]string, r.Width()), nil, above-1
		}
		if errors.Is(err, io.EOF) && b.Len() > 0 {
			r.tell(b)
			return b, headed, nil
		}
		if errors.Is(err, io.EOF) {
			err = errors.New("the request has no rows")
		}
		if err == nil && columns == nil {
			lines.Expect(len(fields))
			if columns, headed, err = r.header(fields); headed {
				above = 0
				continue
			}
		}
		if err == nil {
			err = r.fits(b.Len()+above+1, len(body))
		}
		if err != nil {
			return nil, false, err
		}
		for ; above > 0 && err == nil; above-- {
			err = b.Fields(columns, make([]string, len(fields)))
		}
		if err == nil {
			err = b.Fields(columns, fields)
		}
		if err != nil {
			return nil, false, fmt.Errorf("row %d: %w", b.Len(), err)
		}
	}
}

// header finds the columns of a request by its first line, which may be a row.
func (r *Reader) header(fields []string) (columns []int, headed bool, err error) {
	names := make([]string, len(fields))
	for k, field := range fields {
		names[k] = text.Clean(field)
	}
	columns, err = r.Match(names)
	if len(fields) == r.Width() && !r.named(columns, names) {
		columns = make([]int, len(fields))
		for k := range columns {
			columns[k] = k
		}
		return columns, false, nil
	}
	if err == nil {
		err = r.lacks(columns)
	}
	if err != nil {
		return nil, false, fmt.Errorf("the request's first line %w", err)
	}
	return columns, true, nil
}

// named says whether a line is a header: all of its fields are columns, or one is that can't be a value.
func (r *Reader) named(columns []int, names []string) bool {
	for k, c := range columns {
		if _, err := number(names[k], r.kinds[k], true); c >= 0 && err != nil && !r.Categorical(k) {
			return true
		}
	}
	return columns != nil && !slices.Contains(columns, -1)
}

// Fields adds a row. columns are those that Find has found for its header.
func (b *Rows) Fields(columns []int, fields []string) error {
	b.Next()
	for k, c := range columns {
		if err := b.Text(c, fields[k]); err != nil {
			return err
		}
	}
	return nil
}

// Specs are the model's own input, which it takes as it is.
func (r *Reader) Specs() []serving.Spec { return []serving.Spec{r.input} }

// Read makes the model's input of a request of the Open Inference Protocol that has a tensor for each
// column, of texts or numbers. One with the model's own input stays as it is.
func (r *Reader) Read(in []serving.Tensor) ([]serving.Tensor, error) {
	if len(in) == 0 || len(in) == 1 && in[0].Name == r.input.Name && (in[0].Type == serving.FP32 || r.Name(0) != r.input.Name) {
		return in, nil // whoever computes says whether it is right
	}
	names, size := make([]string, len(in)), 0
	for k, t := range in {
		names[k], size = t.Name, size+len(t.Data)
	}
	columns, err := r.Find(names)
	if err != nil {
		return nil, fmt.Errorf("the request %w: send an input for each column, or %s with all", err, r.input.Name)
	}
	rows := in[0].Rows()
	if err := r.fits(rows, size); err != nil {
		return nil, err
	}
	for k, t := range in {
		if n := t.Type.Count(t.Data); columns[k] >= 0 && (rows < 1 || t.Rows() != rows || n != rows) {
			return nil, fmt.Errorf("input %s has %d values of shape %v: want one for each of %d rows", t.Name, n, t.Shape, max(rows, 1))
		}
	}
	b, rest := r.Rows(), slices.Clone(in)
	for range rows {
		b.Next()
		for k, c := range columns {
			if c < 0 {
				continue
			}
			if err := b.Text(c, shift(&rest[k])); err != nil {
				return nil, fmt.Errorf("row %d: %w", b.Len(), err)
			}
		}
	}
	r.tell(b)
	return b.Input(0, rows, nil), nil
}

// shift takes the first element out of t's data, which is whole, and spells it.
func shift(t *serving.Tensor) string {
	first := serving.Tensor{Type: t.Type, Shape: []int{1}, Data: t.Data}
	if t.Type == serving.BYTES {
		first = first.Part(0, 1)
		t.Data = t.Data[len(first.Data):]
		return string(first.Data[4:])
	}
	first.Data, t.Data = t.Data[:t.Type.Bytes()], t.Data[t.Type.Bytes():]
	field, err := appendOne(nil, first)
	if e := (*v2.NotFiniteError)(nil); errors.As(err, &e) {
		return strconv.FormatFloat(e.Value, 'g', -1, 64)
	}
	return string(field)
}

// tell says what a request had that training never saw, once for each column.
func (r *Reader) tell(b *Rows) {
	for _, u := range b.Unseen() {
		if _, said := r.said.LoadOrStore(u.at, true); !said && r.Say != nil {
			r.Say("a request's " + u.String() + "; this column is not told of again")
		}
	}
}

// Header names the columns of outputs in a line of CSV, a class's probability by its name.
func (r *Reader) Header(outputs []serving.Tensor) (names []string) {
	for _, t := range outputs {
		width := 1
		for _, d := range t.Shape[1:] {
			width *= d
		}
		for k := range width {
			switch {
			case r.classes(t):
				names = append(names, "probability."+r.about.Labels[k])
			case width == 1:
				names = append(names, t.Name)
			default:
				names = append(names, t.Name+"."+strconv.Itoa(k))
			}
		}
	}
	return names
}
