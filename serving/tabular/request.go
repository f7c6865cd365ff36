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
)

// A request may grow to 64 MiB when it is made dense, or to 4 bytes for each of its own.
const requestBytes = 64 << 20

// request begins the rows of a request, which remember the texts of unseen categories.
func (r *Reader) request() *Rows { return &Rows{reader: r, requested: true} }

// UnseenCells are the cells of a request whose categories training never saw, by row and then in the order
// of the request. The model's input has NaN for them.
func (b *Rows) UnseenCells() []serving.Cell { return b.unseenCells }

// Unnamed reports whether a request had a row without column names.
func (b *Rows) Unnamed() bool { return b.unnamed }

// remember keeps the text of an unseen category in the last row of a request.
func (b *Rows) remember(column int, field string) {
	if b.requested && column >= 0 {
		field = strings.Clone(strings.ToValidUTF8(text.Clean(field), "\ufffd"))
		b.unseenCells = append(b.unseenCells, serving.Cell{Row: b.rows - 1, Column: column, Text: field})
	}
}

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
	b := r.request()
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
	b = r.request()
	lines.Keep(text.AllEmpty)
	if r.about.Table.Complete {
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
			b.unnamed = !headed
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
		if _, _, err := r.formats[k].Read(names[k]); c >= 0 && errors.Is(err, text.ErrKind) && !r.Categorical(k) {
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

// tell says what a request had that training never saw, once for each column.
func (r *Reader) tell(b *Rows) {
	for _, u := range b.Unseen() {
		if _, said := r.said.LoadOrStore([2]any{u.at, u.key}, true); !said && r.Say != nil {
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
