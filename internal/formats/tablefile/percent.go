package tablefile

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// PercentFor returns the Options.Percent for the input of a model: it selects the columns that training read as
// percentages. names holds the file's names for the model's columns, if they differ. p may be nil.
func PercentFor(p *bundle.Preprocessing, names []string) func(column string, mixed bool) bool {
	if p == nil || p.Table == nil {
		return nil
	}
	if len(names) != len(p.Columns) {
		names = p.Columns
	}
	return func(column string, _ bool) bool {
		k := text.Find(names, column)
		return k >= 0 && InPercent(p.Table.Spellings[p.Columns[k]].Unit, p.Table.Categories[p.Columns[k]])
	}
}

// InPercent reports whether a column with the given unit and categories holds percentages, such as 45%.
func InPercent(unit string, categories []string) bool {
	return unit == "%" || slices.ContainsFunc(categories, isPercentage)
}

func isPercentage(s string) bool {
	return strings.HasSuffix(s, "%") && text.Parse(s).Kind == text.Number
}
