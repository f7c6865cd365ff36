package bundle

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Table describes how the cells of a row are converted to the input of a tabular model. The input has one value
// for each of Preprocessing.Columns. Missing values are NaN.
type Table struct {
	// Target is the column that the model predicts, if any.
	Target string `json:"target,omitempty"`
	// Categories lists the values of each categorical column. The model takes a value's index in the list.
	Categories map[string][]string `json:"categories,omitempty"`
	// Kinds gives the encoding of columns that are not plain numbers. A "boolean" is 0 or 1, a "date" is days since
	// 1970, a "time" is seconds since 1970 in UTC, and a "clock" is seconds since midnight.
	Kinds map[string]string `json:"kinds,omitempty"`
	// Spellings records the number or date format that the training files used for some columns, including the
	// target.
	Spellings map[string]Spelling `json:"spellings,omitempty"`
	// Infinite indicates that infinite values are passed to the model as the largest float32.
	Infinite bool `json:"infinite,omitempty"`
	// Numbered replaces Preprocessing.Columns if the column names are just consecutive numbers, as in a libsvm
	// file.
	Numbered *Numbered `json:"numbered,omitempty"`
	// Sparse indicates that a column omitted from a row is 0.
	Sparse bool `json:"sparse,omitempty"`
	// Complete indicates that the model does not accept missing values.
	Complete bool `json:"complete,omitempty"`
}

// A Spelling is a column's number or date format. It resolves cells that would be ambiguous on their own.
type Spelling struct {
	// Decimal is "." if commas separate thousands, and "," if they are the decimal mark.
	Decimal string `json:"decimal,omitempty"`
	// Grouped indicates that periods separate thousands, in a column with decimal commas.
	Grouped bool `json:"grouped,omitempty"`
	// Unit is the unit written next to the numbers. It does not scale them: 12% is 12. Parquet durations have the
	// unit "s".
	Unit string `json:"unit,omitempty"`
	// Order is the order of day, month and year in dates: "dmy", "mdy" or "ymd". It applies to dates with dots only
	// if Dots is set.
	Order string `json:"date_order,omitempty"`
	Dots  bool   `json:"dots,omitempty"`
}

// Numbered describes columns whose names are a prefix followed by consecutive numbers.
type Numbered struct {
	Prefix string `json:"prefix,omitempty"`
	From   int    `json:"from"`
	Count  int    `json:"count"`
}

// Width returns the number of table columns that the model takes as input.
func (p *Preprocessing) Width() int {
	if p.Table != nil && p.Table.Numbered != nil {
		return p.Table.Numbered.Count
	}
	return len(p.Columns)
}

// Column returns the name of the column at a zero-based index.
func (p *Preprocessing) Column(at int) string {
	if p.Table != nil && p.Table.Numbered != nil {
		return p.Table.Numbered.Prefix + strconv.Itoa(p.Table.Numbered.From+at)
	}
	return p.Columns[at]
}

// kinds returns a short description of each column of a tabular model. Numbered columns share one entry.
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

// columnChanges returns the columns that only one of the models takes, or whose type or categories differ.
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

// only returns a phrase such as `, with "red"` that names the first category that is in list but not in the other
// list. It returns "" if there is none.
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

// trees counts a model's decision trees, which are stored as node attributes and not as parameters.
func trees(m *onnx.Model) (count int) {
	for _, n := range m.Nodes {
		if ids, ok := n.Attribute("nodes_treeids").([]int64); ok && strings.HasPrefix(n.Op, "ai.onnx.ml.TreeEnsemble") {
			count += len(slices.Compact(slices.Sorted(slices.Values(ids))))
		}
	}
	return count
}
