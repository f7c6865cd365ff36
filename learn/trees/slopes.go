package trees

import (
	"cmp"
	"slices"
)

// A category may interact with another column and yet have no effect on average, such as a price that raises sales
// in some stores and lowers them in others. A slope is the effect for that case: half the difference between a
// category's rows in the upper and lower halves of the other column's bins.

// maxSlopes limits the number of slopes (interactions of a categorical column with another column) that are tried.
// Each costs a pass over the rows.
const maxSlopes = 32

// slopes estimates the interactions between each high-cardinality column and the columns with the highest split
// gain in the pilot trees. gains holds that gain by column. An interaction that is not significant has nil values.
// It is collective.
func (e *estimator) slopes(scales []scale, gains []float64) (slopes []effect, err error) {
	var candidates []int
	for i, c := range e.grid.columns {
		if !e.rows.sparse && c.bins > 1 && !slices.Contains(e.wide, i) {
			candidates = append(candidates, i)
		}
	}
	slices.SortStableFunc(candidates, func(a, b int) int { return cmp.Compare(gains[b], gains[a]) })
	for _, by := range candidates[:min(len(candidates), maxSlopes/len(e.wide)/len(e.byOutput))] {
		for output, effects := range e.byOutput {
			for _, column := range e.wide {
				slope := effect{column: column, output: output}
				if err := e.estimate(&slope, by, effects, scales[output]); err != nil {
					return nil, err
				}
				slopes = append(slopes, slope)
			}
		}
	}
	return slopes, nil
}

// half returns -1 if a row's value is in the lower half of a column's bins, and otherwise 1.
func (g *grid) half(b *block, row, column int) float64 {
	if 2*int(b.byColumn[column*b.Rows+row])+1 < g.columns[column].bins {
		return -1
	}
	return 1
}
