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

// A Method says what becomes of a column of categories.
type Method string

// The methods. To all of them, a category that training never saw is a missing value.
const (
	// Keep leaves the column as it is, for trees.
	Keep Method = "keep"
	// OneHot makes a column for each frequent category, and one for all rare ones. A missing value is 0 in all.
	OneHot Method = "onehot"
	// Hash is OneHot in which a hash of its name chooses a category's column, which others may share.
	Hash Method = "hash"
	// Target puts the mean target of its category in place of a cell, or the share of each class.
	// Of two classes only the second gets a column. Missing values count as one more category.
	Target Method = "target"
)

// A Criterion gives each column a score, by which the best are selected.
type Criterion string

// The criteria.
const (
	// Variance is that of a column's numbers, or the Gini impurity of its categories. It needs no target.
	Variance Criterion = "variance"
	// Correlation is the root of the adjusted R² of a linear model with this column alone.
	// Categories and classes are one-hot in it. For numbers it is near the size of Pearson's r.
	Correlation Criterion = "correlation"
	// Information is the mutual information with the target in nats, less Miller's estimate of its bias.
	// Numbers are cut into 16 bins.
	Information Criterion = "information"
	// Gain is how much the splits by a column gain in 50 rounds of boosted trees.
	Gain Criterion = "gain"
)

const mostFolds = 20

// Options say how columns are prepared. The zero value changes nothing.
type Options struct {
	// Impute puts a column's mean in place of its missing numbers.
	Impute bool
	// Scale gives numbers the mean 0 and the variance 1. In a sparse table it divides them by the
	// column's largest absolute value instead, so that zeros stay zeros.
	Scale bool

	// Categories is the method for columns of categories (default Keep).
	Categories Method
	// Methods has the exceptions, by the names of columns.
	Methods map[string]Method
	// Width is the most columns that OneHot or Hash make of one (default 1,024).
	Width int
	// LeastRows is how many rows a category needs for a column of its own in OneHot (default 1).
	LeastRows int

	// Folds is into how many parts Target deals the training rows (default 5).
	// A row is encoded by the targets of the other parts only.
	Folds int
	// Smoothing is how many rows with the overall mean Target adds to each category (default 10).
	Smoothing float64
	// Seed chooses the folds.
	Seed uint64

	// Select, if not empty, drops the columns whose score is 0, before any is encoded.
	Select Criterion
	// Best, if not 0, is the most columns that Select keeps.
	Best int
}

// Numeric returns the options that make any table fit for linear models, k-means and PCA.
func Numeric() Options {
	return Options{Impute: true, Scale: true, Categories: OneHot, LeastRows: 2}
}

// Check returns an error if the options fit no table. Fit calls it.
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
		return fmt.Errorf("the best %d columns are asked for: use 1 or more", o.Best)
	case o.Best > 0 && o.Select == "":
		return fmt.Errorf("the best %d columns are asked for: select by %s, %s, %s or %s", o.Best, Variance, Correlation, Information, Gain)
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

// fits returns an error if the options ask for what t doesn't have.
func (o Options) fits(t *table.Table) error {
	if t.Rows() == 0 {
		return errors.New("the table has no rows: give it some, or hold fewer out")
	}
	columns := t.Columns()
	for _, name := range slices.Sorted(maps.Keys(o.Methods)) {
		switch c := slices.IndexFunc(columns, func(c table.Column) bool { return c.Name == name }); {
		case c < 0:
			return fmt.Errorf("column %q is to be encoded and is not among the features: check its spelling", name)
		case columns[c].Categories == nil:
			return fmt.Errorf("column %q is to be encoded and holds numbers: have it read as categories", name)
		}
	}
	if _, ok := t.Target(); ok {
		return nil
	}
	if o.Select != "" && o.Select != Variance {
		return fmt.Errorf("selection by %s needs a target: name one, or select by %s", o.Select, Variance)
	}
	if c := slices.IndexFunc(columns, func(c table.Column) bool { return o.method(c) == Target }); c >= 0 {
		return fmt.Errorf("column %q is to be encoded by the target, and there is none: name one, or use %s", columns[c].Name, OneHot)
	}
	return nil
}

// method is empty for numbers.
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
