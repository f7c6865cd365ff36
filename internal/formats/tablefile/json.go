package tablefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/text"
)

// CheckJSON returns an error if a line is not valid JSON. The message has no subject ("is not JSON"), so the caller
// prefixes it with the line's location.
func CheckJSON(line []byte) error {
	switch {
	case json.Valid(line):
		return nil
	case (line[0] == '[' || line[0] == '{') && (len(line) < 3 || line[len(line)-1] == ','):
		return errors.New("is not JSON: want one row per line, not an array or object that spans several: " +
			"save it as JSON Lines, or as an array of objects in UTF-8")
	case bytes.Contains(line, []byte("Infinity")):
		return errors.New("is not JSON: it has Infinity, so write a number or null instead")
	}
	return errors.New("is not JSON")
}

// Members calls do for each scalar in a valid JSON row. Nested values are named as in Parquet (outer.inner, x[0]).
// If the row is an array, its elements are named as in NPY (0, 1 and so on). name and value may point into row.
func Members(row []byte, do func(name, value string)) {
	members(unsafe.String(unsafe.SliceData(row), len(row)), "", true, do)
}

// members calls do for each scalar in the JSON value at the start of s, and returns the text after that value. name
// is the value's column name, and top is set if the value is the whole row.
func members(s, name string, top bool, do func(name, value string)) string {
	s = skipSpace(s)
	if s[0] != '{' && s[0] != '[' {
		n := scalarLength(s)
		do(name, s[:n])
		return s[n:]
	}
	object := s[0] == '{'
	for i := 0; ; i++ {
		if s = skipSpace(s[1:]); s[0] == '}' || s[0] == ']' {
			return s[1:]
		}
		var inner string
		switch {
		case object:
			n := scalarLength(s)
			inner, s = Cell(s[:n]), skipSpace(s[n:])[1:]
			if !top {
				inner = name + "." + inner
			}
		case top:
			inner = strconv.Itoa(i)
		default:
			inner = name + "[" + strconv.Itoa(i) + "]"
		}
		if s = skipSpace(members(s, inner, false, do)); s[0] != ',' {
			return s[1:]
		}
	}
}

func skipSpace(s string) string {
	for len(s) > 0 && s[0] <= ' ' {
		s = s[1:]
	}
	return s
}

// scalarLength returns the length of the string, number or literal that s begins with.
func scalarLength(s string) int {
	n := 1
	if s[0] != '"' {
		for n < len(s) && s[n] > ' ' && s[n] != ',' && s[n] != '}' && s[n] != ']' {
			n++
		}
		return n
	}
	for ; s[n] != '"'; n++ {
		if s[n] == '\\' {
			n++
		}
	}
	return n + 1
}

// Cell converts a valid JSON scalar to a CSV cell: strings are unquoted, and null becomes empty.
func Cell(value string) string {
	switch {
	case value == "null":
		return ""
	case value[0] != '"':
		return value
	case !strings.Contains(value, `\`):
		return value[1 : len(value)-1]
	}
	var s string
	_ = json.Unmarshal([]byte(value), &s) // it is valid
	return s
}

func appendQuoted(out []byte, s string) []byte {
	quoted, _ := json.Marshal(s) // marshaling a string cannot fail
	return append(out, quoted...)
}

// WithPartition returns a valid JSON row with extra keys for the file's Hive partition columns, if it is an object. Its
// original keys come last, so that they take precedence. own is the result of OwnKeys: partition columns that are not
// added, because the file itself contains them.
func (r *Reader) WithPartition(row []byte, own []string) []byte {
	keys := slices.DeleteFunc(r.keys(), func(k Key) bool { return slices.Contains(own, k.Name) })
	if row[0] != '{' || len(keys) == 0 {
		return row
	}
	flat := []byte("{")
	for _, key := range keys {
		flat = append(appendQuoted(append(appendQuoted(flat, key.Name), ':'), key.Value), ',')
	}
	if bytes.TrimSpace(row[1:])[0] == '}' {
		flat = bytes.TrimSuffix(flat, []byte(","))
	}
	return append(flat, row[1:]...)
}

// OwnKeys finds the Hive partition columns that also occur as keys in a valid JSON row, and appends them to the
// given list. Such a column is then read from the rows of the whole file, as in training. A row that lacks the key
// gets a missing value, not the partition's value.
func (r *Reader) OwnKeys(own []string, row []byte) []string {
	if keys := r.keys(); len(keys) > len(own) {
		Members(row, func(name, _ string) {
			for _, key := range keys {
				if !slices.Contains(own, key.Name) && text.Find([]string{name}, key.Name) == 0 {
					own = append(own, key.Name)
				}
			}
		})
	}
	return own
}

// mostColumns limits the number of distinct keys in a JSON Lines file. It bounds memory use when the keys are data,
// such as IDs.
const mostColumns = 1 << 20

// fullDate reports whether a JSON string is clearly a date or a time of day, for which JSON has no type. Short
// forms such as 2024-01, Jan-24 and 10:15 don't count, because they may be codes.
func fullDate(s string) bool {
	c := text.Parse(s)
	if c.Kind == text.Clock {
		return strings.Count(s, ":") == 2
	}
	return (c.Kind == text.Date || c.Kind == text.Time) && (c.Signs&^text.ShortYear != 0 || len(s) > len("2024-01"))
}

// evidence records the kinds of values seen in a JSON column.
type evidence struct {
	strings, others bool
	code            bool // a string with a leading zero
	dates           bool // a string is a date
}

// Columns reads all rows of a JSON Lines file, and adds their columns to h in order of first occurrence. A column
// of strings has the type Text, unless they are dates or percentages. A column that mixes strings with other values is
// Text only if a string has a leading zero, like the code "007".
func (r *Reader) Columns(h *Header) error {
	lines, err := r.Lines(h, text.Place{})
	if err != nil {
		return err
	}
	defer lines.Close()
	places := map[string]int{}
	var seen []evidence
	rows, nested := 0, true // all values are within lists or objects
	for {
		row, err := lines.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if err := checkRow(row); err != nil {
			return fmt.Errorf("line %d %w", lines.Line(), err)
		}
		Members(row, func(name, value string) {
			k, ok := places[name]
			if !ok && len(seen) > mostColumns {
				return
			}
			nested = nested && strings.ContainsAny(name, ".[")
			if !ok {
				k, name = len(seen), strings.Clone(name)
				places[name], h.Names, seen = k, append(h.Names, name), append(seen, evidence{})
			}
			seen[k].add(value)
		})
		rows++
		if len(seen) > mostColumns {
			return fmt.Errorf("has more than %d different keys by line %d: want the same columns in each row", mostColumns, lines.Line())
		}
	}
	if rows == 1 && nested && len(seen) > 0 && extension(r.Name) == ".json" {
		return errors.New(`is one JSON object, not rows: save an array of objects, as pandas does with orient="records"`)
	}
	h.Types = slices.Grow(h.Types, len(seen))
	for _, e := range seen {
		t := Untyped
		if e.code || e.strings && !e.others && !e.dates {
			t = Text
		}
		h.Types = append(h.Types, t)
	}
	r.addPartition(h)
	return nil
}

// checkRow returns an error unless a line of a JSON Lines file is a single row: an object, or an array that does
// not begin with an object.
func checkRow(row []byte) error {
	switch err := CheckJSON(row); {
	case err != nil:
		return err
	case row[0] == '[' && bytes.TrimSpace(row[1:])[0] == '{':
		return errors.New("is an array of objects: want one object per line, as pandas writes with lines=True")
	case row[0] != '{' && row[0] != '[':
		return errors.New("is a single value: want an object of columns")
	}
	return nil
}

func (e *evidence) add(value string) {
	switch {
	case value == "null":
	case value[0] != '"', isPercentage(value[1 : len(value)-1]):
		e.others = true
	default:
		s := value[1 : len(value)-1]
		e.code = e.code || text.LeadingZero(s)
		if !e.dates && !text.Missing(s) {
			e.strings, e.dates = true, fullDate(Cell(value))
		}
	}
}
