package tablefile

import (
	"fmt"
	"maps"
	"slices"
)

const recalculateAdvice = "open the workbook in a spreadsheet, recalculate it and save it"

// checkComputed returns an error if a formula in the rows [from, to) has no stored result.
//
// XlsxWriter stores 0 unless it is given the result, and asks for recalculation either way. In such a workbook,
// zeros are placeholders if no formula has another result. If only formulas in other columns do, they may be real.
func (t *sheetTable) checkComputed(from, to int) error {
	zeros, computed := map[uint16]string{}, map[uint16]bool{} // by column: the first cell with 0, and whether any has another result
	for i := from; i < to; i++ {
		for _, c := range t.rows[i] {
			switch {
			case c.kind == uncomputedCell:
				return uncomputedError(cellName(int(c.column), i))
			case !c.formula || !t.stale:
			case c.kind != numberCell || c.value != 0:
				computed[c.column] = true
			case zeros[c.column] == "":
				zeros[c.column] = cellName(int(c.column), i)
			}
		}
	}
	for _, k := range slices.Sorted(maps.Keys(zeros)) {
		if len(computed) == 0 {
			return uncomputedError(zeros[k])
		}
		if !computed[k] {
			t.note("cell %s and all other formulas in its column have the result 0, which may be a placeholder: %s", zeros[k], recalculateAdvice)
		}
	}
	return nil
}

func uncomputedError(cell string) error {
	return fmt.Errorf("cell %s has a formula without a result: %s", cell, recalculateAdvice)
}
