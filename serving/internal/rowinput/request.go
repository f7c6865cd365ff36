package rowinput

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

// requestBytes limits the size of a request's rows once they are expanded to a dense input tensor. The limit is
// four times the size of the request if that is larger.
const requestBytes = 64 << 20

// request returns an empty Rows for parsing an inference request. Unlike other Rows, it records the text of each
// cell whose category was not seen in training.
func (r *Reader) request() *Rows {
	b := r.Rows()
	b.requested = true
	return b
}

// A RowError reports a problem with one row of a request.
type RowError struct {
	Row int // zero-based
	Err error
}

// Error returns the message, prefixed with the one-based row number.
func (e *RowError) Error() string { return fmt.Sprintf("row %d: %v", e.Row+1, e.Err) }

// Unwrap returns the underlying error.
func (e *RowError) Unwrap() error { return e.Err }

// UnseenCells returns the cells of a request whose categories were not seen in training, ordered by row and then as
// in the request. They are NaN in the model's input.
func (b *Rows) UnseenCells() []serving.Cell { return b.unseenCells }

// Unnamed reports whether a request had a row without column names.
func (b *Rows) Unnamed() bool { return b.unnamed }

// remember records, for UnseenCells, a cell of the last row whose category was not seen in training. It does
// nothing unless the rows come from an inference request.
func (b *Rows) remember(column int, field string) {
	if b.requested && column >= 0 {
		field = strings.Clone(strings.ToValidUTF8(text.Clean(field), "\ufffd"))
		b.unseenCells = append(b.unseenCells, serving.Cell{Row: b.rows - 1, Column: column, Text: field})
	}
}

// checkSize returns an error if a request's rows would exceed the size limit (see requestBytes) once they are
// expanded to a dense input tensor. bytes is the size of the request.
func (r *Reader) checkSize(rows, bytes int) error {
	if r.plain { // every element is in the request
		return nil
	}
	if most := max(requestBytes, 4*int64(bytes)) / r.Bytes(1); int64(rows) > max(most, 1) {
		return fmt.Errorf("the model has %d columns, so a request can have at most %d rows: send fewer", r.Width(), max(most, 1))
	}
	return nil
}

// Objects parses the JSON rows of an inference request, each an object or an array (see [Rows.JSON]). Each row must
// be valid JSON.
func (r *Reader) Objects(rows []json.RawMessage) (*Rows, error) {
	size := 0
	for _, row := range rows {
		size += len(row)
	}
	if err := r.checkSize(len(rows), size); err != nil {
		return nil, err
	}
	if OneText(r) && len(rows) > 0 {
		if _, _, err := BindKeys(r, rows[0], nil, false); err != nil {
			return nil, &RowError{0, fmt.Errorf("%w, and %w: put it under the key %q", err, ErrText, r.Name(0))}
		}
	}
	b := r.request()
	for i, row := range rows {
		if err := b.JSON(row); err != nil && OneText(r) && (i > 0 || !bytes.Contains(row, []byte("["))) {
			return nil, &RowError{i, fmt.Errorf("%w: %w", err, ErrText)}
		} else if err != nil {
			return nil, &RowError{i, err}
		}
	}
	if err := b.Absent(); err != nil {
		return nil, fmt.Errorf("the request %w: send null for a missing value", err)
	}
	r.warnUnseen(b)
	return b, nil
}

// CSV parses the rows of a CSV request. headed reports whether the first line was a header. Without a header, the
// columns must be in the model's order. A plain Reader may be renamed, as by [Bind].
func (r *Reader) CSV(body []byte) (b *Rows, headed bool, err error) { return ReadCSV(r, body, "") }

// ReadCSV is like [Reader.CSV], given the header parameter of text/csv (RFC 4180): "present", "absent" or "".
func ReadCSV(r *Reader, body []byte, declared string) (b *Rows, headed bool, err error) {
	if declared != "" && declared != "present" && declared != "absent" {
		return nil, false, fmt.Errorf("the Content-Type has header=%.40q: want present or absent", declared)
	}
	var comma rune
	if k := slices.IndexFunc(r.inputs, variable); k >= 0 {
		return nil, false, variableError(r.inputs[k])
	} else if r.plain && r.Width() == 1 { // a text may contain other separators
		comma = ','
	}
	form, err := text.SurveyTable(bytes.NewReader(body), "", comma)
	if err != nil {
		return nil, false, fmt.Errorf("the request: %w", err)
	}
	lines, err := form.Rows(bytes.NewReader(body), text.Place{})
	if err != nil {
		return nil, false, err
	}
	b = r.request()
	lines.Keep(text.AllEmpty)
	if r.about.Table.Complete || r.plain {
		lines.Keep(text.InnerEmpty)
	}
	var columns []int
	var first []string
	above := 0 // leading empty rows, which count as data unless a header follows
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
			r.warnUnseen(b)
			if b.unnamed = !headed; !headed && declared == "" && b.resemblesHeader(first) {
				b.warning = "the first line looks like a header but was scored as a row: send Content-Type: text/csv; header=present, or header=absent"
			}
			return b, headed, nil
		}
		if errors.Is(err, io.EOF) {
			err = errors.New("the request has no rows")
		}
		if err != nil && columns != nil && OneText(r) {
			err = fmt.Errorf("%w: %w", err, ErrText)
		}
		if err == nil && columns == nil {
			lines.Expect(len(fields))
			for _, field := range fields {
				first = append(first, strings.Clone(field))
			}
			if columns, headed, err = r.header(fields, declared); headed {
				above = 0
				continue
			}
		}
		if err == nil {
			err = r.checkSize(b.Len()+above+1, len(body))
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
			return nil, false, &RowError{b.Len() - 1, err}
		}
	}
}

// Fields adds a row from its text fields, as in a CSV file. columns gives the model column of each field, as
// returned by [Reader.Find].
func (b *Rows) Fields(columns []int, fields []string) error {
	b.Next()
	for k, c := range columns {
		if err := b.Text(c, fields[k]); err != nil {
			return err
		}
	}
	return nil
}

// warnUnseen calls r.Say about categories in the request b that were not seen in training, once per column over the
// Reader's lifetime.
func (r *Reader) warnUnseen(b *Rows) {
	for _, u := range b.Unseen() {
		if _, said := r.warned.LoadOrStore([2]any{u.at, u.key}, true); !said && r.Say != nil {
			r.Say("a request's " + u.String() + "; this warning is not repeated for the column")
		}
	}
}

// Header returns the CSV column names for outputs. Probability columns are named after their classes.
func (r *Reader) Header(outputs []serving.Tensor) (names []string) {
	for _, t := range outputs {
		width := serving.Spec{Shape: t.Shape}.Row()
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
