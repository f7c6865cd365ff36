package learncmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/learn/table"
)

// inputSummary describes how gorun learn interpreted its input files.
type inputSummary struct {
	Features []columnSummary `json:"features"`
	Target   *columnSummary  `json:"target,omitempty"`
	LeftOut  []string        `json:"left_out,omitempty"`
	Skipped  int             `json:"skipped_rows,omitempty"`
	// SkippedHeld is the number of rows without a target in the --validate file.
	SkippedHeld int `json:"skipped_validation_rows,omitempty"`
}

// columnSummary describes how one column, or all columns of a sparse table, were interpreted.
type columnSummary struct {
	Name       string `json:"name"`
	Type       string `json:"type"` // number, boolean, date, time, clock, category or class
	Categories int    `json:"categories,omitempty"`
	Missing    int    `json:"missing"`
	text.Spelling

	typeName string // the type, for display
}

func summarizeInput(t *table.Table) *inputSummary {
	r := new(inputSummary)
	r.LeftOut, r.Skipped = t.Omitted()
	columns := t.Columns()
	if t.Sparse() { // there may be millions of columns, all numeric
		all := table.Column{Name: columns[0].Name + " to " + columns[len(columns)-1].Name}
		for _, c := range columns {
			all.Missing += c.Missing
		}
		columns = []table.Column{all}
	}
	for _, c := range columns {
		r.Features = append(r.Features, summarizeColumn(c, "category", "categories"))
	}
	if target, ok := t.Target(); ok {
		r.Target = new(summarizeColumn(target, "class", "classes"))
	}
	return r
}

// summarizeColumn summarizes how column c was parsed. The parameters one and several are the singular and plural type
// names to use if the column is categorical, such as "class" and "classes".
func summarizeColumn(c table.Column, one, several string) columnSummary {
	r := columnSummary{Name: c.Name, Type: one, Categories: len(c.Categories), Missing: c.Missing, Spelling: c.Spelling, typeName: several}
	if c.Categories == nil {
		r.typeName = text.Format{Kind: text.Kind(c.Kind), Spelling: c.Spelling}.String()
		r.Type = string(c.Kind)
		if c.Kind == table.Number {
			r.Type = "number"
		}
	}
	return r
}

// String returns the column's name with its counts of categories and missing values.
func (c columnSummary) String() string {
	var counts []string
	if c.Categories > 0 {
		counts = append(counts, fmt.Sprint(c.Categories))
	}
	if c.Missing > 0 {
		counts = append(counts, fmt.Sprintf("%d missing", c.Missing))
	}
	name := fmt.Sprintf("%.40s", words.Line(c.Name))
	if counts == nil {
		return name
	}
	return name + " (" + strings.Join(counts, ", ") + ")"
}

// write prints the input columns grouped by type, followed by the target, the ignored columns and the numbers of
// skipped rows.
func (r *inputSummary) write(w io.Writer) {
	var types []string
	columns := map[string][]string{}
	// Columns with many categories come first, as those are the likeliest to be misread.
	for _, c := range slices.SortedStableFunc(slices.Values(r.Features), func(a, b columnSummary) int { return b.Categories - a.Categories }) {
		if columns[c.typeName] == nil {
			types = append(types, c.typeName)
		}
		columns[c.typeName] = append(columns[c.typeName], c.String())
	}
	fmt.Fprintln(w, "columns")
	for _, holds := range slices.Sorted(slices.Values(types)) {
		fmt.Fprintf(w, "  %s: %s\n", holds, firstFew(columns[holds]))
	}
	if r.Target != nil {
		fmt.Fprintf(w, "  target, %s: %s\n", r.Target.typeName, r.Target)
	}
	if r.LeftOut != nil {
		var names []string
		for _, name := range r.LeftOut {
			names = append(names, columnSummary{Name: name}.String())
		}
		fmt.Fprintf(w, "  ignored: %s\n", firstFew(names))
	}
	if r.Skipped > 0 {
		fmt.Fprintf(w, "skipped %s without a target\n", words.Plural(r.Skipped, "row"))
	}
	if r.SkippedHeld > 0 {
		fmt.Fprintf(w, "skipped %s without a target\n", words.Plural(r.SkippedHeld, "validation row"))
	}
}

// firstFew joins as many names as fit in about two lines, and appends a count of the rest.
func firstFew(names []string) string {
	const room = 120
	n, length := 1, len(names[0])
	for ; n < len(names) && length+len(names[n]) < room; n++ {
		length += len(names[n]) + len(", ")
	}
	if n == len(names) {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:n], ", "), len(names)-n)
}
