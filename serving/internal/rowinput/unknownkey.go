package rowinput

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/text/near"
)

// An unknownKey tracks a key in a request's JSON rows that matches no model column. The key may be a misspelling of
// a column that is absent from every row that has the key. An unrelated key, such as an ID or comment, is ruled out
// once each column has appeared in a row with it.
type unknownKey struct {
	key        string
	row, count int   // the first row that has the key (one-based), and the number of such rows
	without    []int // the columns that none of these rows has
}

// Limits on the search for misspelled column names: the number of unknown JSON keys that are tracked, and the
// number of bytes of each name that are compared.
const maxUnknownKeys, comparedBytes = 100, 100

// noteUnknownKeys records the JSON keys of the last row that match no model column, as possible misspellings.
// columns is the result of Match for keys.
func (b *Rows) noteUnknownKeys(keys []string, columns []int) {
	if b.reader.Sparse() || b.reader.plain || !slices.Contains(columns, -1) {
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
		at := slices.IndexFunc(b.unknownKeys, func(s unknownKey) bool { return s.key == key })
		if at < 0 && len(b.unknownKeys) == maxUnknownKeys {
			continue
		}
		if at < 0 {
			at, b.unknownKeys = len(b.unknownKeys), append(b.unknownKeys, unknownKey{key: key, row: b.rows})
			for c := range has {
				b.unknownKeys[at].without = append(b.unknownKeys[at].without, c)
			}
		}
		s := &b.unknownKeys[at]
		s.count++
		s.without = slices.DeleteFunc(s.without, func(c int) bool { return has[c] })
	}
}

// misspelled returns the JSON keys that may be misspelled column names. Such a key matches no column, and at least
// one column is absent from every row that has the key. Each key is paired with the most similar of those absent
// columns.
func (b *Rows) misspelled() (list []*Unseen) {
	short := func(name string) string { return name[:min(len(name), comparedBytes)] }
	for _, s := range b.unknownKeys {
		if len(s.without) == 0 {
			continue
		}
		mistakes := func(c int) int { return near.Mistakes(short(s.key), short(b.reader.Name(c))) }
		c := slices.MinFunc(s.without[:min(len(s.without), maxUnknownKeys)], func(x, y int) int { return mistakes(x) - mistakes(y) })
		list = append(list, &Unseen{Column: b.reader.Name(c), Values: []string{s.key}, Row: s.row, Count: s.count, at: c, key: true})
	}
	return list
}

func (u *Unseen) whereKey() string {
	return fmt.Sprintf("row %d has no column %q, and its key %.40q is not a model column", u.Row, u.Column, u.Values[0])
}
