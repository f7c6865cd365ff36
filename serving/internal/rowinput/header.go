package rowinput

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
)

// header determines a request's columns from its first line, which may be a header or data. declared is
// as for ReadCSV.
func (r *Reader) header(fields []string, declared string) (columns []int, headed bool, err error) {
	if declared != "present" && r.plain && !slices.ContainsFunc(fields, func(field string) bool { _, _, ok := text.Float(field); return !ok }) {
		if len(fields) != r.Width() {
			return nil, false, &RowError{0, fmt.Errorf("has %d numbers, want %d", len(fields), r.Width())}
		}
		return inOrder(len(fields)), false, nil
	}
	names := make([]string, len(fields))
	for k, field := range fields {
		names[k] = text.Clean(field)
	}
	value := func(name string) bool { return name != "" && text.Parse(name).Kind != text.Words }
	columns, err = r.Match(names)
	switch {
	case declared == "absent" && len(fields) != r.Width():
		err = fmt.Errorf("has %d values, want %d", len(fields), r.Width())
	case declared == "present", declared == "" && r.input.Type != serving.BYTES && !Named(r, names) && len(features(names, nil)) > 0 && !slices.ContainsFunc(names, value):
		columns, err = Bind(r, names, nil)
	case len(fields) == r.Width() && (declared == "absent" || !r.isHeader(columns, names)):
		return inOrder(len(fields)), false, nil
	case err == nil:
		err = r.lacks(columns)
	}
	if err != nil && OneText(r) && len(fields) > 1 {
		err = fmt.Errorf("has %d columns, and %w: send only the text column or name it %q, and quote texts with commas", len(fields), ErrText, r.Name(0))
	}
	if err != nil {
		return nil, false, fmt.Errorf("the request's first line %w", err)
	}
	return columns, true, nil
}

// inOrder returns the columns 0 to n-1.
func inOrder(n int) []int {
	columns := make([]int, n)
	for k := range columns {
		columns[k] = k
	}
	return columns
}

// isHeader reports whether the first line of a CSV request, with the fields names, is a header. It is a header if
// every field names a column, or if some field names a column and cannot be parsed as a value.
func (r *Reader) isHeader(columns []int, names []string) bool {
	for k, c := range columns {
		input, _ := r.locate(k)
		words := r.Categorical(k) || r.inputs[input].Type == serving.BYTES
		if _, _, err := r.formats[k].Read(names[k]); c >= 0 && errors.Is(err, text.ErrKind) && !words {
			return true
		}
	}
	return columns != nil && !slices.Contains(columns, -1)
}

var (
	identifier = regexp.MustCompile(`^[A-Za-z_][\w.]*\w$`)
	textColumn = regexp.MustCompile(`(?i)^(\w+[ _])?(text|sentence|review|comment|message|content|body|tweet)s?$`)
)

// resemblesHeader reports whether the first of several rows, which has these fields, may be a header: column numbers
// as pandas writes them, a usual name of a text column, or one word above a longer text.
func (b *Rows) resemblesHeader(first []string) bool {
	if b.rows < 2 || Counted(first) {
		return b.rows > 1 && (len(first) > 1 || first[0] == "0")
	}
	longer := func(t string) bool { return len(t) > len(first[0]) && !identifier.MatchString(t) }
	return OneText(b.reader) && (textColumn.MatchString(first[0]) || identifier.MatchString(first[0]) && slices.ContainsFunc(b.texts[0], longer))
}
