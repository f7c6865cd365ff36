package tablefile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The size of a worksheet in Excel.
const (
	sheetRows    = 1 << 20
	sheetColumns = 1 << 14
)

type cellKind uint8

const (
	emptyCell      cellKind = iota // also an error, such as #DIV/0!
	numberCell                     // also a date or a time: only its style tells
	textCell                       // value is an index in workbook.texts
	booleanCell                    // value is 0 or 1
	uncomputedCell                 // a formula without a stored result
)

// A cell is a value in a worksheet. It takes cellBytes of memory.
type cell struct {
	value   float64
	column  uint16
	style   uint16 // index in workbook.styles
	kind    cellKind
	formula bool
}

const cellBytes = 16

// A row holds the cells that are not empty, by ascending column.
type row []cell

// hasValue reports whether any cell has a stored value.
func (r row) hasValue() bool {
	return slices.ContainsFunc(r, func(c cell) bool { return c.kind != uncomputedCell })
}

// search returns the index of the first cell in the given column or to the right of it.
func (r row) search(column int) int {
	i, _ := slices.BinarySearchFunc(r, column, func(c cell, column int) int { return cmp.Compare(int(c.column), column) })
	return i
}

// at returns the cell in a column, which may be empty.
func (r row) at(column int) cell {
	if column < len(r) && int(r[column].column) == column {
		return r[column]
	}
	if i := r.search(column); i < len(r) && int(r[i].column) == column {
		return r[i]
	}
	return cell{}
}

// area is the range of rows and columns that a merged cell covers. The bounds are zero-based and inclusive.
type area struct{ top, left, bottom, right int }

// parseArea parses a reference such as B2:C5 or B2.
func parseArea(reference string) (a area, err error) {
	first, last, _ := strings.Cut(reference, ":")
	left, top, badFirst := parseReference(first)
	right, bottom, badLast := parseReference(cmp.Or(last, first))
	return area{min(top, bottom), min(left, right), max(top, bottom), max(left, right)}, cmp.Or(badFirst, badLast)
}

// parseReference returns the zero-based column and row of a reference such as B2 or $B$2.
func parseReference(reference string) (column, row int, err error) {
	rest := strings.TrimPrefix(reference, "$")
	for ; rest != "" && (rest[0]|0x20)-'a' < 26 && column <= sheetColumns; rest = rest[1:] {
		column = 26*column + int((rest[0]|0x20)-'a') + 1
	}
	row, err = strconv.Atoi(strings.TrimPrefix(rest, "$"))
	if err != nil || column < 1 || column > sheetColumns || row < 1 || row > sheetRows {
		return 0, 0, fmt.Errorf("%.40q is not a cell", reference)
	}
	return column - 1, row - 1, nil
}

// cellName returns a reference such as B2 for a zero-based column and row.
func cellName(column, row int) string {
	name := strconv.Itoa(row + 1)
	for n := column + 1; n > 0; n = (n - 1) / 26 {
		name = string(rune('A'+(n-1)%26)) + name
	}
	return name
}
