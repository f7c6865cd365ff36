package tablefile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// sampled is the number of leading rows used to detect a two-row header.
const sampled = 20

// twoRows reports whether a table's header seems to have two rows, as with a row of units or pandas' MultiIndex.
// rows holds the table's first rows. The second row is taken as a header if it has no numbers, and has words in
// most columns that have numbers below it.
func twoRows(rows [][]string) bool {
	if len(rows) < 3 {
		return false
	}
	numeric, words := 0, 0
	for k, cell := range rows[1] {
		kind := text.Parse(cell).Kind
		if kind == text.Number {
			return false
		}
		below := func(want text.Kind) bool {
			return slices.ContainsFunc(rows[2:], func(row []string) bool { return k < len(row) && text.Parse(row[k]).Kind == want })
		}
		if below(text.Number) && !below(text.Words) {
			numeric++
			if kind == text.Words {
				words++
			}
		}
	}
	return 2*words > numeric
}

// secondHeader returns the line of a CSV file's second row if that looks like more of the header, or else 0.
func secondHeader(rows *text.Rows) (line int) {
	var first [][]string
	for len(first) < sampled {
		fields, err := rows.Read()
		if err != nil { // which the file's reader reports
			break
		}
		own := make([]string, len(fields))
		for k, field := range fields {
			own[k] = strings.Clone(field)
		}
		if first = append(first, own); len(first) == 2 {
			line = rows.Line(0)
		}
	}
	if !twoRows(first) {
		return 0
	}
	return line
}

// Explain adds a hint to err if the file's header seems to have two rows, which is the likely cause. A two-row
// header alone is not an error, because the second row may also be data.
func (h *Header) Explain(err error) error {
	if err == nil || h == nil || h.second == 0 {
		return err
	}
	return fmt.Errorf("%w; the header seems to have two rows: join line %d with the names above it, or remove it", err, h.second)
}
