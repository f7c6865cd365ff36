package rowinput

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Libsvm adds a line of a libsvm file. The label is optional. Each index is used as a column name. An index that
// matches no model column is ignored and reported by Unseen.
func (b *Rows) Libsvm(line string) error {
	r := b.reader
	if r.Width() == 1 && r.Name(0) == r.Target() { // the reader is only reading the labels
		b.Next()
		return b.Text(0, append(strings.Fields(line), "")[0])
	}
	if _, err := strconv.Atoi(strings.TrimPrefix(r.Name(0), r.prefix())); err != nil {
		return fmt.Errorf("the model takes columns by their names, as %q, and a libsvm file has none: give it CSV, Parquet or JSONL", r.Name(0))
	}
	line, _, _ = strings.Cut(line, "#")
	b.Next()
	first := true
	var indices []uint64
	for field := range strings.FieldsSeq(line) {
		index, value, pair := strings.Cut(field, ":")
		label := first && !pair && !strings.ContainsAny(field, ",;") // a comma or semicolon indicates CSV
		first = false
		if label || index == "qid" {
			continue
		}
		number, err := strconv.ParseUint(index, 10, 63)
		if err != nil || value == "" {
			return fmt.Errorf("has %.40q: want index:value", field)
		}
		index, indices = strconv.FormatUint(number, 10), append(indices, number)
		if c, _ := r.column(r.prefix() + index); c < 0 {
			b.note(-1, index)
		} else if err := b.Literal(c, value); err != nil {
			return err
		}
	}
	slices.Sort(indices)
	for i := 1; i < len(indices); i++ {
		if indices[i] == indices[i-1] {
			return fmt.Errorf("has the index %d twice: remove one", indices[i])
		}
	}
	return nil
}

// prefix returns the common prefix of the model's column names if they are numbered consecutively, such as "f" for
// f0, f1, f2. Otherwise it returns "".
func (r *Reader) prefix() string {
	if n := r.about.Table.Numbered; n != nil {
		return n.Prefix
	}
	return ""
}
