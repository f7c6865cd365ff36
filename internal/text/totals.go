package text

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// totalNames lists common labels of a spreadsheet's totals row.
var totalNames = []string{"total", "totals", "grand total", "sum", "gesamt", "summe", "somme", "suma", "totale"}

// calledTotal reports whether a row looks like a totals row: it has such a label, followed only by numbers and
// empty cells.
func calledTotal(fields []string) bool {
	return len(fields) > 1 && among(totalNames, strings.TrimSpace(fields[0])) &&
		!slices.ContainsFunc(fields[1:], func(field string) bool { return strings.TrimSpace(field) != "" && !numeric(field) })
}

// Totals detects a spreadsheet's totals row at the end of a table. It sums the columns to tell such a row from a
// data row whose first cell just happens to be a word like Total.
type Totals struct {
	names   []string // the labels from totalNames that earlier rows begin with
	columns []columnSum
}

type columnSum struct {
	first, rest, magnitude float64 // the first number may be the column's name, such as a year
	numbers, texts, gaps   int     // numbers counts those that are not 0
}

// Add accumulates the column sums of a row. Call it for every row except the last. The header may be included.
func (t *Totals) Add(fields []string) {
	for k, field := range fields {
		if k == len(t.columns) {
			t.columns = append(t.columns, columnSum{})
		}
		c := &t.columns[k]
		field = strings.TrimSpace(field)
		switch v, _, ok := Float(field); {
		case field == "":
			c.gaps++
		case !ok:
			c.texts++
		case v != 0 && v == v:
			c.numbers++
			if c.numbers == 1 && c.texts == 0 {
				c.first = float64(v)
			} else {
				c.rest += float64(v)
			}
			c.magnitude += math.Abs(float64(v))
		}
		if k == 0 && among(totalNames, field) && !among(t.names, field) {
			t.names = append(t.names, strings.Clone(field))
		}
	}
}

// Check returns an error if the table's last row is a totals row instead of data. A totals row has a label like
// Total that no earlier row has. In addition, one of its cells either equals the sum of its column, or is empty in
// a text column that all other rows fill.
func (t *Totals) Check(last []string) error {
	if !calledTotal(last) || among(t.names, strings.TrimSpace(last[0])) {
		return nil
	}
	for k := 1; k < min(len(last), len(t.columns)); k++ {
		c, field := t.columns[k], strings.TrimSpace(last[k])
		v, _, ok := Float(field)
		near := func(sum float64) bool { return math.Abs(float64(v)-sum) <= 1e-3*c.magnitude } // cells may be rounded
		if ok && v != 0 && c.numbers > 1 && (near(c.first+c.rest) || c.numbers > 2 && near(c.rest)) ||
			field == "" && c.texts > 2 && c.numbers == 0 && c.gaps == 0 {
			return fmt.Errorf("has totals (%s), not data: remove it", last[0])
		}
	}
	return nil
}
