package text

import (
	"slices"
	"strings"
)

// TitleSample is the number of leading rows that Title needs. It looks for the header in the first half of them.
const TitleSample = 32

// Title returns the number of rows above a table's header, such as a heading or "Exported:" and a date. rows holds
// the table's first rows, including empty ones. Title returns 0 if there is no title, or if it could be the header.
func Title(rows [][]string) int {
	var widest int          // most cells in a title row
	var unlabeled, fit bool // the last title row has no label, and a row since the last label could name all columns
	for i, row := range rows[:min(len(rows), TitleSample/2)] {
		cells := filled(row)
		if len(cells) == 0 {
			continue
		}
		below := rows[i+1:]
		label, names := labeled(cells), covers(row, below, 1)
		if widest > 0 && names && !label {
			apart, numbers := len(filled(rows[i-1])) == 0, aboveNumbers(row, below)
			var isHeader bool
			switch {
			case !distinctNames(cells, apart):
			case fit, widest > 2 && unlabeled:
				isHeader = apart && numbers
			case unlabeled:
				isHeader = apart || numbers && len(cells) > 2 && covers(row, below, 0)
			default:
				isHeader = apart || numbers || len(cells) > widest || dated(rows[:i])
			}
			if isHeader {
				return i
			}
		}
		stamp := len(below) > 0 && len(filled(below[0])) == 0 && dated(rows[i:i+1]) // as wide as the table, but set apart
		if names && !label && len(cells) > 2 && !stamp || !slices.ContainsFunc(cells, func(cell string) bool { return !numeric(cell) }) {
			break
		}
		widest = max(widest, len(cells))
		unlabeled, fit = !label, !label && (fit || names)
	}
	return 0
}

// filled returns the cells of a row that are not empty, without surrounding spaces.
func filled(row []string) (cells []string) {
	for _, cell := range row {
		if cell = strings.TrimSpace(cell); cell != "" {
			cells = append(cells, cell)
		}
	}
	return cells
}

// labeled reports whether a row's cells begin with a label and its value, as in "Author:" and a name, or "Exported"
// and a date.
func labeled(cells []string) bool {
	if len(cells) < 2 || strings.HasSuffix(cells[1], ":") {
		return false
	}
	return strings.HasSuffix(cells[0], ":") || len(cells) == 2 && isMoment(cells[1]) && Parse(cells[0]).Kind == Words
}

func isMoment(cell string) bool {
	kind := Parse(cell).Kind
	return kind == Date || kind == Time
}

// dated reports whether any cell is a date or a time.
func dated(rows [][]string) bool {
	return slices.ContainsFunc(rows, func(row []string) bool { return slices.ContainsFunc(row, isMoment) })
}

// covers reports whether row has a cell in each column that the rows below it use, ignoring the first skip of those
// columns. An index column may have no name.
func covers(row []string, below [][]string, skip int) bool {
	has := func(row []string, k int) bool { return k < len(row) && strings.TrimSpace(row[k]) != "" }
	width := 0
	for _, r := range below {
		width = max(width, len(r))
	}
	for k := range width {
		if !slices.ContainsFunc(below, func(r []string) bool { return has(r, k) }) {
			continue
		}
		if skip--; skip < 0 && !has(row, k) {
			return false
		}
	}
	return true
}

// distinctNames reports whether cells could be the names of two or more columns. If periods is set, dates and years
// count as names.
func distinctNames(cells []string, periods bool) bool {
	if len(cells) < 2 || len(slices.Compact(slices.Sorted(slices.Values(cells)))) < len(cells) || Headless(cells, nil) {
		return false
	}
	return periods || !slices.ContainsFunc(cells, func(cell string) bool { return Parse(cell).Kind != Words })
}

// aboveNumbers reports whether row has a word in a column that has numbers but no words below it.
func aboveNumbers(row []string, below [][]string) bool {
	for k, cell := range row {
		has := func(want Kind) bool {
			return slices.ContainsFunc(below, func(r []string) bool { return k < len(r) && Parse(r[k]).Kind == want })
		}
		if Parse(cell).Kind == Words && has(Number) && !has(Words) {
			return true
		}
	}
	return false
}
