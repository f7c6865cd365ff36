package bundle

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// Table says how the cells of a row become the input of a model that was learnt from a table. The
// input has a number for each of Preprocessing's Columns, and NaN for a missing value.
type Table struct {
	// Target is the column whose value the model answers, if any.
	Target string `json:"target,omitempty"`
	// Categories are the texts of the columns that hold no numbers. The model takes a text's index.
	Categories map[string][]string `json:"categories,omitempty"`
	// Kinds are what the numbers of some columns stand for. A "boolean" is 0 or 1, a "date" is the days
	// since 1970, a "time" the seconds since then, in UTC, and a "clock" the seconds since midnight.
	Kinds map[string]string `json:"kinds,omitempty"`
	// Spellings say how training's files wrote the numbers or dates of some columns, the target too.
	Spellings map[string]Spelling `json:"spellings,omitempty"`
	// Infinite says that the model takes an infinite value as the largest float32.
	Infinite bool `json:"infinite,omitempty"`
	// Numbered stands in place of Columns where their names only count them, as in a libsvm file.
	Numbered *Numbered `json:"numbered,omitempty"`
	// Sparse says that a column which a row doesn't name is 0.
	Sparse bool `json:"sparse,omitempty"`
	// Complete says that the model has no answer where a value is missing.
	Complete bool `json:"complete,omitempty"`
}

// Spelling settles what a cell alone leaves open.
type Spelling struct {
	// Decimal is "." if commas separate thousands, and "," if they are the decimal mark.
	Decimal string `json:"decimal,omitempty"`
	// Grouped says that points separate thousands, in a column with decimal commas.
	Grouped bool `json:"grouped,omitempty"`
	// Unit stands beside the numbers, and doesn't scale them: 12% is 12. Parquet's durations are in "s".
	Unit string `json:"unit,omitempty"`
	// Order is "dmy", "mdy" or "ymd". It applies to dates with dots only if Dots is set.
	Order string `json:"date_order,omitempty"`
	Dots  bool   `json:"dots,omitempty"`
}

// Numbered are columns whose names are a prefix and consecutive numbers.
type Numbered struct {
	Prefix string `json:"prefix,omitempty"`
	From   int    `json:"from"`
	Count  int    `json:"count"`
}

// Width is the number of columns.
func (p *Preprocessing) Width() int {
	if p.Table != nil && p.Table.Numbered != nil {
		return p.Table.Numbered.Count
	}
	return len(p.Columns)
}

// Column is the name of a column, by its place from 0.
func (p *Preprocessing) Column(at int) string {
	if p.Table != nil && p.Table.Numbered != nil {
		return p.Table.Numbered.Prefix + strconv.Itoa(p.Table.Numbered.From+at)
	}
	return p.Columns[at]
}

// kinds says what each column of a table's model holds, in words. Numbered columns are told as one.
func (p *Preprocessing) kinds() map[string]string {
	if p == nil || p.Table == nil {
		return nil
	}
	if n := p.Table.Numbered; n != nil {
		return map[string]string{"numbered": fmt.Sprintf("%s to %s", p.Column(0), p.Column(n.Count-1))}
	}
	kinds := make(map[string]string)
	for _, name := range p.Columns {
		kinds[name] = cmp.Or(p.Table.Kinds[name], "number") + "s"
		if s := p.Table.Spellings[name]; s.Unit+s.Order != "" {
			kinds[name] += " in " + s.Unit + s.Order
		}
		if list, ok := p.Table.Categories[name]; ok {
			kinds[name] = fmt.Sprintf("%d categories", len(list))
		}
	}
	return kinds
}

// columnChanges are the columns that only one model takes, or that hold something else for each.
func columnChanges(from, to *Preprocessing) []Fact {
	before, after := from.kinds(), to.kinds()
	for name := range before {
		if after[name] != "" {
			was, is := from.Table.Categories[name], to.Table.Categories[name]
			before[name], after[name] = before[name]+only(was, is), after[name]+only(is, was)
		}
	}
	return facts(before, after)
}

// only names the first of a column's categories that the other list lacks.
func only(list, other []string) string {
	known := make(map[string]bool, len(other))
	for _, category := range other {
		known[category] = true
	}
	if at := slices.IndexFunc(list, func(category string) bool { return !known[category] }); at >= 0 && other != nil {
		return fmt.Sprintf(", with %.40q", list[at])
	}
	return ""
}

// trees counts the decision trees of a model, which are attributes of its nodes and no parameters.
func trees(m *onnx.Model) (count int) {
	for _, n := range m.Nodes {
		if ids, ok := n.Attribute("nodes_treeids").([]int64); ok && strings.HasPrefix(n.Op, "ai.onnx.ml.TreeEnsemble") {
			count += len(slices.Compact(slices.Sorted(slices.Values(ids))))
		}
	}
	return count
}
