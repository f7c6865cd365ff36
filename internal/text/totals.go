package text

import (
	"math"
	"slices"
	"strings"
	"unicode"
)

// totalNames lists common labels of a spreadsheet's totals row.
var totalNames = []string{
	"total", "totals", "grand total", "subtotal", "sum", "sums", "overall", "gesamt", "gesamtsumme", "gesamtergebnis", "insgesamt", "summe",
	"somme", "totaux", "suma", "soma", "totale", "totaal", "totalt", "summa", "razem", "итого", "всего", "合計", "合计", "总计", "합계", "σ",
}

// TotalLabel reports whether a cell has a word such as Total, as in "Total sales". exact is set if the cell has
// nothing else but punctuation, as in "Total:".
func TotalLabel(field string) (has, exact bool) {
	words := strings.FieldsFunc(strings.ToLower(field), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	exact = slices.Contains(totalNames, strings.Join(words, " "))
	return exact || slices.ContainsFunc(words, func(word string) bool { return slices.Contains(totalNames, word) }), exact
}

// amount returns the value of a number, which may have a unit.
func amount(field string) (v float64, ok bool) {
	if v, _, ok := Float(field); ok {
		return float64(v), true
	}
	c := Parse(field)
	return float64(c.Float()), c.Kind == Number
}

// mayBeTotals reports whether a row has the form of a totals row: numbers, empty cells, and at most one label such
// as Total. at is the label's column, or -1.
func mayBeTotals(fields []string) (at int, may bool) {
	at = -1
	for k, field := range fields {
		field = strings.TrimSpace(field)
		if _, number := amount(field); number || Missing(field) {
			continue
		}
		if has, _ := TotalLabel(field); !has && field != MarginsLabel || at >= 0 {
			return -1, false
		}
		at = k
	}
	return at, len(fields) > 1
}

// Totals detects a spreadsheet's totals row at the end of a table. It sums the columns to tell such a row from a
// data row that just happens to have a word like Total, or no label.
type Totals struct {
	last     []string
	label    int  // column of the last row's label, or -1
	repeated bool // an earlier row has the same label
	columns  []columnSum
	keys     keyOrder // of the label's column
}

type columnSum struct {
	first, rest          float64 // the first number may be the column's name, such as a year
	magnitude, largest   float64 // sum and maximum of the absolute values; largest excludes first
	numbers, texts, gaps int     // numbers counts those that are not 0
	zeros                int
	low, high            float64 // range of the numbers
}

// NewTotals returns a Totals that tests the given last row of a table, or nil if that cannot be a totals row.
func NewTotals(last []string) *Totals {
	label, may := mayBeTotals(last)
	if !may {
		return nil
	}
	return &Totals{last: last, label: label, columns: make([]columnSum, len(last))}
}

// Add accumulates the column sums of a row. Call it for every row except the last. The header may be included.
func (t *Totals) Add(fields []string) {
	for k, field := range fields[:min(len(fields), len(t.columns))] {
		c := &t.columns[k]
		field = strings.TrimSpace(field)
		v, ok := amount(field)
		if k == t.label {
			t.keys.add(field)
		}
		if ok && c.numbers+c.zeros == 0 {
			c.low, c.high = v, v
		} else if ok {
			c.low, c.high = min(c.low, v), max(c.high, v)
		}
		switch {
		case field == "":
			c.gaps++
		case !ok:
			c.texts++
			t.repeated = t.repeated || k == t.label && strings.EqualFold(field, strings.TrimSpace(t.last[k]))
		case v == 0:
			c.zeros++
		default:
			c.numbers++
			if c.numbers == 1 && c.texts == 0 {
				c.first = v
			} else {
				c.rest, c.largest = c.rest+v, max(c.largest, math.Abs(v))
			}
			c.magnitude += math.Abs(v)
		}
	}
}

// Found reports whether the last row is a totals row instead of data. If it has a label, no earlier row may have the
// same. One cell must then equal the sum of its column or, if the label is just a word like Total, be empty in a
// text column that all other rows fill. Without a label, every number must equal the sum of its column. The
// margins of a pivot table are totals too.
func (t *Totals) Found() bool {
	if t.label < 0 {
		return t.allSums()
	}
	_, exact := TotalLabel(t.last[t.label])
	for k, c := range t.columns {
		field := strings.TrimSpace(t.last[k])
		v, ok := amount(field)
		tolerance := 1e-3 * math.Abs(v) // cells may be rounded
		if exact {
			tolerance = 1e-3 * c.magnitude
		}
		if ok && c.sumsTo(v, tolerance) || exact && field == "" && c.texts > 2 && c.numbers == 0 && c.gaps == 0 {
			return !t.repeated
		}
	}
	return !t.repeated && (exact || strings.TrimSpace(t.last[t.label]) == MarginsLabel) && t.isMargins()
}

func (c columnSum) sumsTo(v, tolerance float64) bool {
	near := func(sum float64) bool { return math.Abs(v-sum) <= tolerance }
	return v != 0 && c.numbers > 1 && (near(c.first+c.rest) || c.numbers > 2 && near(c.rest))
}

// leastTerms is the number of cells that the sums in a row without a label must cover. Fewer may match by chance.
const leastTerms = 6

// allSums reports whether each number in the last row is the sum of its column, and larger than its terms.
func (t *Totals) allSums() bool {
	terms := 0
	for k, c := range t.columns {
		v, ok := amount(strings.TrimSpace(t.last[k]))
		if !ok || v == 0 && c.numbers == 0 {
			continue
		}
		if !c.sumsTo(v, 1e-4*math.Abs(v)) || math.Abs(v) <= 1.01*c.largest {
			return false
		}
		terms += c.numbers
	}
	return terms >= leastTerms
}
