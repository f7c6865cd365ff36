package text

import (
	"math"
	"strconv"
	"strings"
)

// Category returns the category name for a table cell: its text after Clean, with invalid UTF-8 replaced.
func Category(field string) string { return strings.ToValidUTF8(Clean(field), "\ufffd") }

// Categories maps the text of a table cell to the index of one of a column's training categories.
type Categories struct {
	exact map[string]int
	alike map[string]int // by canonical spelling; -1 if several categories share it

	// Only NewClasses sets these.
	cells  []Cell
	values map[meaning][]int
}

// NewCategories returns a Categories that maps each name to its index in names.
func NewCategories(names []string) *Categories {
	c := &Categories{exact: make(map[string]int, len(names)), alike: make(map[string]int)}
	for i, name := range names {
		c.exact[name] = i
		key := Canonical(name)
		if _, taken := c.alike[key]; taken {
			c.alike[key] = -1
		} else if key != "" {
			c.alike[key] = i
		}
	}
	return c
}

// Canonical returns the canonical spelling of a number or boolean, so that 7 matches 7.0 and true matches True. It
// returns "" for other strings.
func Canonical(name string) string {
	if _, ok := Truth(name); ok {
		return strings.ToLower(name)
	}
	if v, err := strconv.ParseFloat(name, 64); err == nil && math.Abs(v) < 1<<53 && !strings.ContainsAny(name, "_xXeE") {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return ""
}

// Index returns the index of the category in a table cell, or -1. unseen is true if the cell is neither a known
// category nor a missing value.
func (c *Categories) Index(field string) (index int, unseen bool) {
	name := Category(field)
	if i, ok := c.exact[name]; ok {
		return i, false
	}
	if Missing(name) {
		return -1, false
	}
	if i, ok := c.alike[Canonical(name)]; ok && i >= 0 {
		return i, false
	}
	index = c.byValue(name)
	return index, index < 0
}
