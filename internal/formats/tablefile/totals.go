package tablefile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// An aggregate is a formula that summarizes the cells above it in its own column, such as SUM(B2:B9) in B10.
type aggregate struct {
	column int
	sum    bool   // it is SUM or SUBTOTAL
	name   string // the column's name, if the formula refers to it as in SUBTOTAL(109,Sales[price])
}

var aggregateCall = regexp.MustCompile(
	`(?i)\b(SUM|SUBTOTAL|AGGREGATE|AVERAGE|MEDIAN|MIN|MAX|COUNTA?|STDEV[.PS]*)\((?:\d+, ?)*(?:([$A-Z]+\d+:[$A-Z]+\d+)|[\pL\d_.]*\[([^\][@]+)\])`)

// parseAggregate reports whether the formula in the given cell is an aggregate.
func parseAggregate(formula string, column, row int) (aggregate, bool) {
	if !strings.Contains(formula, "(") || !strings.ContainsAny(formula, ":[") {
		return aggregate{}, false
	}
	for _, call := range aggregateCall.FindAllStringSubmatch(formula, -1) {
		a := aggregate{column: column, sum: strings.HasPrefix(strings.ToUpper(call[1]), "SU"), name: call[3]}
		if over, err := parseArea(call[2]); a.name != "" || err == nil && over.left == column && over.right == column && over.top < over.bottom && over.bottom < row {
			return a, true
		}
	}
	return aggregate{}, false
}

// dropTotals removes totals rows from the table, and the footnotes below the last one. Formulas identify a totals
// row anywhere. Values identify only the last row, as in CSV, and the statistics next to it.
func (t *sheetTable) dropTotals() error {
	maps.DeleteFunc(t.aggregates, func(i int, a aggregate) bool {
		k := slices.Index(t.columns, a.column)
		return i < t.first || i >= len(t.rows) || k < 0 || a.name != "" && !strings.EqualFold(a.name, t.names[k])
	})
	last := t.lastData(len(t.rows))
	for i, a := range t.aggregates {
		if t.isSummary(i) && (i > last || a.sum) {
			t.skipped[i] = true
		}
	}
	if last >= t.first {
		is, err := t.hasTotals(last)
		if err != nil {
			return err
		}
		if is {
			t.skipped[last], last = true, t.lastData(last)
		}
	}
	end := len(t.rows) // the rows from here on are not data
	for i := last + 1; i < len(t.rows); i++ {
		if t.skipped[i] {
			end = min(end, i)
		}
	}
	var footnotes []int
	for i := last + 1; i < len(t.rows) && end < len(t.rows); i++ {
		if t.isStatistic(i) {
			t.skipped[i] = true
		} else if i > end && !t.skipped[i] && len(t.rows[i]) > 0 {
			footnotes = append(footnotes, i)
		}
	}
	for i := range t.skipped {
		t.rows[i] = nil
	}
	for end > t.first && len(t.rows[end-1]) == 0 {
		end--
	}
	t.rows = t.rows[:end]
	if len(t.skipped) > 0 {
		t.note("%s skipped as totals", rowsAre(slices.Sorted(maps.Keys(t.skipped))))
	}
	if footnotes != nil {
		t.note("%s skipped as text below the totals", rowsAre(footnotes))
	}
	t.noteLabels()
	return nil
}

// lastData returns the last row before end that is not a footnote, a summary or a statistic.
func (t *sheetTable) lastData(end int) int {
	i := end - 1
	for i >= t.first && (t.isFootnote(i) || t.isSummary(i) || t.isStatistic(i)) {
		i--
	}
	return i
}

// label returns the only text in row i, or "" if the row has none or several.
func (t *sheetTable) label(i int) (label string) {
	for _, c := range t.rows[i] {
		if c.kind == textCell && label != "" {
			return ""
		} else if c.kind == textCell {
			label = t.texts[int(c.value)]
		}
	}
	return label
}

var statistics = []string{"average", "avg", "mean", "median", "minimum", "maximum", "count"}

// isStatistic reports whether row i has a label such as Average. Min and Max are also names, so they count only
// after another statistic or a total.
func (t *sheetTable) isStatistic(i int) bool {
	for top := max(i-2, t.first); i >= top; i-- {
		label := strings.ToLower(strings.Trim(t.label(i), " :."))
		if label != "min" && label != "max" {
			return slices.Contains(statistics, label)
		}
		if _, total := text.TotalLabel(t.label(max(i-1, 0))); total {
			return true
		}
	}
	return false
}

// noteLabels adds a note about the first data row that has a label such as Total.
func (t *sheetTable) noteLabels() {
	for i := t.first; i < len(t.rows); i++ {
		if label := t.label(i); len(t.rows[i]) > 1 && strings.Count(label, " ") < 3 {
			if has, _ := text.TotalLabel(label); has || label == text.MarginsLabel && i == len(t.rows)-1 {
				t.note("row %d is read as data, although it has the label %.40q: remove it if it holds totals", i+1, label)
				return
			}
		}
	}
}

// isFootnote reports whether row i is empty, or has just one text in a table of several columns.
func (t *sheetTable) isFootnote(i int) bool {
	r := t.rows[i]
	return len(r) == 0 || len(r) == 1 && r[0].kind == textCell && len(t.columns) > 1
}

// isSummary reports whether row i has an aggregate, and either a label such as Total or nothing else but formulas
// and one text.
func (t *sheetTable) isSummary(i int) bool {
	if _, ok := t.aggregates[i]; !ok {
		return false
	}
	texts, constants := 0, 0
	for _, c := range t.rows[i] {
		switch {
		case c.kind == textCell:
			if has, _ := text.TotalLabel(t.texts[int(c.value)]); has {
				return true
			}
			if !text.Missing(t.texts[int(c.value)]) {
				texts++
			}
		case !c.formula:
			constants++
		}
	}
	return texts <= 1 && constants == 0
}

// hasTotals reports whether the values of row last, the table's last, are the totals of the rows above it. It
// returns an error if the row may be either totals or data.
func (t *sheetTable) hasTotals(last int) (bool, error) {
	if totals := text.NewTotals(t.fields(t.rows[last], t.columns)); totals != nil && t.mayBeSums(last) {
		totals.Add(t.names)
		for i, end := t.first, t.lastData(last); i <= end; i++ {
			if len(t.rows[i]) > 0 && !t.skipped[i] {
				totals.Add(t.fields(t.rows[i], t.columns))
			}
		}
		if totals.Found() {
			return true, nil
		}
	}
	if a := t.aggregates[last]; a.sum && a.name == "" && !t.aggregates[last-1].sum {
		return false, fmt.Errorf("row %d may be totals or data, because cell %s sums its column but other cells hold values: "+
			"label the row Total, or replace the formula with its value", last+1, cellName(a.column, last))
	}
	return false, nil
}

// mayBeSums reports whether row last has a text, or else no number that one above it exceeds. It avoids summing
// the columns of most tables.
func (t *sheetTable) mayBeSums(last int) bool {
	r := t.rows[last]
	return slices.ContainsFunc(r, func(c cell) bool { return c.kind == textCell }) || !slices.ContainsFunc(t.rows[t.first:last], func(above row) bool {
		return slices.ContainsFunc(r, func(c cell) bool {
			other := above.at(int(c.column))
			return other.kind == numberCell && other.value*other.value > c.value*c.value
		})
	})
}

// rowsAre begins a sentence about rows, which are given by zero-based number: "rows 4, 9 are".
func rowsAre(rows []int) string {
	if len(rows) == 1 {
		return fmt.Sprintf("row %d is", rows[0]+1)
	}
	var numbers []string
	for _, i := range rows[:min(len(rows), 5)] {
		numbers = append(numbers, strconv.Itoa(i+1))
	}
	if more := len(rows) - len(numbers); more > 0 {
		return fmt.Sprintf("rows %s and %d more are", strings.Join(numbers, ", "), more)
	}
	return fmt.Sprintf("rows %s are", strings.Join(numbers, ", "))
}
