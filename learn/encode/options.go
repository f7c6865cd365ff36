package encode

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

// A Method is a way to encode a categorical column.
type Method string

// The encoding methods. All of them treat a category that was not seen in training as a missing value.
const (
	// Keep leaves a categorical column unencoded, as category indices, which suits decision trees.
	Keep Method = "keep"
	// OneHot creates one column per frequent category and one shared by all rare categories. A missing value is 0
	// in every column.
	OneHot Method = "onehot"
	// Hash is like OneHot, but a hash of the category's name selects its column, so categories may collide.
	Hash Method = "hash"
	// Target replaces a category with its mean target, or with the frequency of each class. For a binary target
	// only the second class gets a column. Missing values are treated as an additional category.
	Target Method = "target"
)

// A Criterion is a scoring function for feature selection.
type Criterion string

// The feature selection criteria.
const (
	// Variance is the variance of a numeric column, or the Gini impurity of a categorical one. It needs no target.
	Variance Criterion = "variance"
	// Correlation is the square root of the adjusted R² of a linear model on this column alone, with categories and
	// classes one-hot encoded. For numeric data it is close to the absolute value of Pearson's r.
	Correlation Criterion = "correlation"
	// Information is the mutual information with the target in nats, minus Miller's estimate of its bias. Numeric
	// columns are discretized into 16 bins.
	Information Criterion = "information"
	// Gain is the total gain of the splits on a column in 50 rounds of gradient boosting.
	Gain Criterion = "gain"
)

const mostFolds = 20

// Options configures preprocessing. The zero value leaves the table unchanged.
type Options struct {
	// Impute replaces missing numeric values with the column mean.
	Impute bool
	// Scale standardizes numeric columns to mean 0 and variance 1. In a sparse table it divides by the column's
	// maximum absolute value instead, which preserves sparsity.
	Scale bool

	// Categories is the encoding method for categorical columns (default Keep).
	Categories Method
	// Methods overrides Categories for individual columns, by name.
	Methods map[string]Method
	// Width is the maximum number of columns that OneHot or Hash creates per input column (default 1,024).
	Width int
	// LeastRows is the minimum number of rows that a category needs to get a separate column in OneHot (default 1).
	LeastRows int

	// Folds is the number of folds for Target encoding (default 5). A training row is encoded using only the
	// targets of the other folds.
	Folds int
	// Smoothing is the weight, in rows, that Target encoding gives to the global mean in each category (default
	// 10).
	Smoothing float64
	// Seed seeds the assignment of rows to folds.
	Seed uint64

	// Select, if not empty, is the feature selection criterion. Columns that score 0 are dropped before encoding.
	Select Criterion
	// Best, if not 0, is the maximum number of columns that Select keeps.
	Best int
}

// Numeric returns options that make any table suitable for linear models, k-means and PCA.
func Numeric() Options {
	return Options{Impute: true, Scale: true, Categories: OneHot, LeastRows: 2}
}

// Check returns an error if the options are invalid regardless of the table. Fit calls it.
func (o Options) Check() error {
	for _, m := range append(slices.Sorted(maps.Values(o.Methods)), o.Categories) {
		if !slices.Contains([]Method{"", Keep, OneHot, Hash, Target}, m) {
			return fmt.Errorf("encoding %q is unknown: use %s, %s, %s or %s", m, Keep, OneHot, Hash, Target)
		}
	}
	switch {
	case !slices.Contains([]Criterion{"", Variance, Correlation, Information, Gain}, o.Select):
		return fmt.Errorf("selection by %q is unknown: use %s, %s, %s or %s", o.Select, Variance, Correlation, Information, Gain)
	case o.Best < 0:
		return fmt.Errorf("cannot select the best %d columns: use 1 or more", o.Best)
	case o.Best > 0 && o.Select == "":
		return fmt.Errorf("selecting the best %d columns needs a criterion: select by %s, %s, %s or %s", o.Best, Variance, Correlation, Information, Gain)
	case o.Width < 0 || o.Width == 1:
		return fmt.Errorf("width is %d: use 2 or more", o.Width)
	case o.LeastRows < 0:
		return fmt.Errorf("least rows is %d: use 1 or more", o.LeastRows)
	case o.Folds != 0 && (o.Folds < 2 || o.Folds > mostFolds):
		return fmt.Errorf("folds is %d: use 2 to %d", o.Folds, mostFolds)
	case !(o.Smoothing >= 0) || math.IsInf(o.Smoothing, 0):
		return fmt.Errorf("smoothing is %v: use a finite number above 0", o.Smoothing)
	}
	return nil
}

// fits returns an error if the options need rows, columns or a target that t lacks.
func (o Options) fits(t *table.Table) error {
	if t.Rows() == 0 {
		return errors.New("the table has no rows: add rows, or hold out fewer")
	}
	columns := t.Columns()
	for _, name := range slices.Sorted(maps.Keys(o.Methods)) {
		switch c := slices.IndexFunc(columns, func(c table.Column) bool { return c.Name == name }); {
		case c < 0:
			return fmt.Errorf("cannot encode column %q, which is not among the features: check its spelling", name)
		case columns[c].Categories == nil:
			return fmt.Errorf("cannot encode column %q, which is numeric: read it as categorical", name)
		}
	}
	if _, ok := t.Target(); ok {
		return nil
	}
	if o.Select != "" && o.Select != Variance {
		return fmt.Errorf("selection by %s needs a target: name one, or select by %s", o.Select, Variance)
	}
	if c := slices.IndexFunc(columns, func(c table.Column) bool { return o.method(c) == Target }); c >= 0 {
		return fmt.Errorf("target encoding of column %q needs a target: name one, or use %s", columns[c].Name, OneHot)
	}
	return nil
}

// method returns the encoding method for c, or "" if c is numeric.
func (o Options) method(c table.Column) Method {
	if c.Categories == nil {
		return ""
	}
	return cmp.Or(o.Methods[c.Name], o.Categories, Keep)
}

func (o Options) filled() Options {
	o.Width, o.LeastRows = cmp.Or(o.Width, 1024), cmp.Or(o.LeastRows, 1)
	o.Folds, o.Smoothing = cmp.Or(o.Folds, 5), cmp.Or(o.Smoothing, 10)
	return o
}
