package text

import (
	"math"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MarginsLabel is the label of the totals row in pandas' pivot tables. It is also a common category, so the label
// alone proves nothing.
const MarginsLabel = "All"

// leastGroups is the number of rows that margins other than sums must summarize. Fewer may match by chance.
const leastGroups = 3

// isMargins reports whether the last row, which has a label, summarizes a pivot table with a function other than
// the sum. One of these must hold:
//   - The label is MarginsLabel, and the row leaves an inner level of the index empty.
//   - Each number is the mean of its column.
//   - Each number lies within its column's range, and the label follows sorted keys without being one. pandas
//     computes margins from the original rows, so they differ from the column means if the groups differ in size.
func (t *Totals) isMargins() bool {
	label := strings.TrimSpace(t.last[t.label])
	numbers, means, within := 0, true, true
	for k := t.label + 1; k < len(t.last); k++ {
		c, field := t.columns[k], strings.TrimSpace(t.last[k])
		if label == MarginsLabel && field == "" && numbers == 0 && c.gaps == 0 && c.texts+c.numbers+c.zeros >= leastGroups {
			return true
		}
		if v, ok := amount(field); ok {
			n := c.numbers + c.zeros
			numbers++
			means = means && n >= leastGroups && c.low < c.high && math.Abs(v-(c.first+c.rest)/float64(n)) <= 1e-4*math.Abs(v)
			within = within && n >= leastGroups && c.low <= v && v <= c.high
		}
	}
	return numbers > 0 && (means || within && t.keys.endBefore(label))
}

// keyOrder checks whether a column is strictly ascending, as the index of a pivot table is.
type keyOrder struct {
	count    int
	last     string
	unsorted bool
}

func (o *keyOrder) add(key string) {
	if o.count++; o.count > 2 && !o.unsorted { // the first may be the column's name
		a, okA := amount(o.last)
		b, okB := amount(key)
		o.unsorted = o.last >= key && !(okA && okB && a < b)
	}
	o.last = key
}

// endBefore reports whether the keys are sorted, and label cannot be the next one.
func (o *keyOrder) endBefore(label string) bool {
	initial, _ := utf8.DecodeRuneInString(o.last)
	return !o.unsorted && (label < o.last || !unicode.IsLetter(initial))
}
