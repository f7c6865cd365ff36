package drift

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Report is how a version's recent rows compare with its baseline.
type Report struct {
	Model   string   `json:"model"`
	Version int      `json:"version"`
	Alarm   bool     `json:"alarm"`
	Rows    int      `json:"rows"`                // in the window
	Why     string   `json:"unwatched,omitempty"` // there are no columns
	Columns []Column `json:"columns"`
}

// Column is the part of a Report for one number of each row.
type Column struct {
	Name   string `json:"name"`
	Output bool   `json:"output"`
	Moved  bool   `json:"moved"`
	Distance
	Limit Distance `json:"limit"`
	// Shift is how far the mean has moved, in deviations of the baseline. It is 0 for categories and constants.
	Shift  float64 `json:"shift"`
	Ranges []Range `json:"ranges,omitempty"`
}

// Range is some values of a column.
type Range struct {
	Name     string  `json:"name"`
	Baseline float64 `json:"baseline"` // its share there
	Now      float64 `json:"now"`      // its share of the window
	Total    int     `json:"total"`    // rows that were counted in it since the version was loaded
}

func (w *watch) report() Report {
	r := Report{Model: w.model, Version: w.version, Alarm: w.alarm, Rows: w.rows, Why: w.why, Columns: []Column{}}
	for i := range w.columns {
		c := &w.columns[i]
		told := Column{Name: c.name, Output: c.Output, Moved: c.moved, Distance: c.distance, Limit: c.limit, Shift: c.shift}
		for k, name := range c.ranges {
			told.Ranges = append(told.Ranges, Range{name, c.was[k], c.is[k], c.total[k]})
		}
		r.Columns = append(r.Columns, told)
	}
	return r
}

// Moved is the columns that have moved, the farthest first, without their ranges.
func (r Report) Moved() []Column {
	moved := []Column{}
	for _, c := range r.Columns {
		c.Ranges = nil
		if c.Moved {
			moved = append(moved, c)
		}
	}
	slices.SortStableFunc(moved, func(a, b Column) int { return cmp.Compare(b.over(b.Limit), a.over(a.Limit)) })
	return moved
}

// String is the report in a line.
func (r Report) String() string {
	const named = 3
	who, moved := fmt.Sprintf("%s, version %d", r.Model, r.Version), r.Moved()
	switch {
	case r.Why != "":
		return who + " is not watched for drift: " + r.Why
	case len(moved) == 0:
		return fmt.Sprintf("no drift in %s: its last %d rows are like its baseline", who, r.Rows)
	}
	var parts []string
	for _, c := range moved[:min(len(moved), named)] {
		shift := ""
		if c.Shift != 0 {
			shift = fmt.Sprintf(", mean %+.2f deviations", c.Shift)
		}
		parts = append(parts, fmt.Sprintf("%q (PSI %.2f, KS %.2f%s)", c.Name, c.PSI, c.KS, shift))
	}
	if len(moved) > named {
		parts = append(parts, fmt.Sprintf("and %d more", len(moved)-named))
	}
	return fmt.Sprintf("drift in %s: its last %d rows differ from its baseline in %s", who, r.Rows, strings.Join(parts, ", "))
}
