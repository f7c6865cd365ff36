package tabular

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/text/near"
)

// stray is a JSON key that names no column. It may be a misspelt one if there is a column that no row with
// the key has. An id or a comment soon comes beside every column.
type stray struct {
	key        string
	row, count int   // the first row that has it, from 1, and how many do
	without    []int // the columns that none of these rows has
}

// Bounds on the keys that are tracked, and on the length of names that are compared.
const mostStrays, comparedBytes = 100, 100

// noteStrays tracks the keys of the last row that Match found no column for.
func (b *Rows) noteStrays(keys []string, columns []int) {
	if b.reader.Sparse() || !slices.Contains(columns, -1) {
		return
	}
	has := make([]bool, b.reader.Width())
	for _, c := range columns {
		if c >= 0 {
			has[c] = true
		}
	}
	for k, key := range keys {
		if columns[k] >= 0 {
			continue
		}
		at := slices.IndexFunc(b.strays, func(s stray) bool { return s.key == key })
		if at < 0 && len(b.strays) == mostStrays {
			continue
		}
		if at < 0 {
			at, b.strays = len(b.strays), append(b.strays, stray{key: key, row: b.rows})
			for c := range has {
				b.strays[at].without = append(b.strays[at].without, c)
			}
		}
		s := &b.strays[at]
		s.count++
		s.without = slices.DeleteFunc(s.without, func(c int) bool { return has[c] })
	}
}

// misspelt returns the keys that stand in the place of a column, each with the column that is most like it.
func (b *Rows) misspelt() (list []*Unseen) {
	short := func(name string) string { return name[:min(len(name), comparedBytes)] }
	for _, s := range b.strays {
		if len(s.without) == 0 {
			continue
		}
		mistakes := func(c int) int { return near.Mistakes(short(s.key), short(b.reader.Name(c))) }
		c := slices.MinFunc(s.without[:min(len(s.without), mostStrays)], func(x, y int) int { return mistakes(x) - mistakes(y) })
		list = append(list, &Unseen{Column: b.reader.Name(c), Values: []string{s.key}, Row: s.row, Count: s.count, at: c, key: true})
	}
	return list
}

func (u *Unseen) whereKey() string {
	return fmt.Sprintf("row %d has no column %q, and its key %.40q is none of the model's", u.Row, u.Column, u.Values[0])
}
