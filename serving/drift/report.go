package drift

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Report compares the recent inputs and outputs of a served model version with its baseline.
type Report struct {
	Model   string   `json:"model"`
	Version int      `json:"version"`
	Alarm   bool     `json:"alarm"`
	Rows    int      `json:"rows"`                // number of recent rows that were compared
	Why     string   `json:"unwatched,omitempty"` // why the version is not monitored
	Columns []Column `json:"columns"`
}

// A Column is the part of a Report about one feature or statistic.
type Column struct {
	Name   string `json:"name"`
	Output bool   `json:"output"`
	Moved  bool   `json:"moved"`
	Distance
	Limit Distance `json:"limit"`
	// Shift is the change of the mean, in standard deviations of the baseline. It is 0 for categorical and constant
	// columns.
	Shift  float64 `json:"shift"`
	Ranges []Range `json:"ranges,omitempty"`
}

// A Range is one histogram bin of a column.
type Range struct {
	Name     string  `json:"name"`
	Baseline float64 `json:"baseline"` // fraction of the baseline in this bin
	Now      float64 `json:"now"`      // fraction of the window in this bin
	Total    int     `json:"total"`    // rows counted in this bin since the version was loaded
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

// Moved returns the columns that have drifted, largest drift first, without their Ranges.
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

// String returns a one-line summary.
func (r Report) String() string {
	const named = 3
	who, moved := fmt.Sprintf("%s, version %d", r.Model, r.Version), r.Moved()
	switch {
	case r.Why != "":
		return who + " is not monitored for drift: " + r.Why
	case len(moved) == 0:
		return fmt.Sprintf("no drift in %s: its last %d rows match its baseline", who, r.Rows)
	}
	var parts []string
	for _, c := range moved[:min(len(moved), named)] {
		shift := ""
		if c.Shift != 0 {
			shift = fmt.Sprintf(", mean %+.2f standard deviations", c.Shift)
		}
		parts = append(parts, fmt.Sprintf("%q (PSI %.2f, KS %.2f%s)", c.Name, c.PSI, c.KS, shift))
	}
	if len(moved) > named {
		parts = append(parts, fmt.Sprintf("and %d more", len(moved)-named))
	}
	return fmt.Sprintf("drift in %s: its last %d rows differ from its baseline in %s", who, r.Rows, strings.Join(parts, ", "))
}
