package trees

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/learn/table"
)

// The objectives (loss functions).
const (
	Squared  = "squared"  // regression
	Huber    = "huber"    // robust regression, in which large errors count linearly
	Quantile = "quantile" // a quantile of the target, by the pinball loss
	Poisson  = "poisson"  // counts; the score is the logarithm of the prediction
	Logistic = "logistic" // binary classification
	Softmax  = "softmax"  // multiclass classification, with one tree per class in each round
	Rank     = "rank"     // ranking within groups, with LambdaMART; the target is a relevance grade from 0 to 31
)

const (
	mostDepth  = 16
	mostLeaves = 1 << mostDepth
)

// Options configures Fit. The zero value is valid.
type Options struct {
	// Objective is the loss function. The default is Logistic for two classes and Softmax for more. For a numeric
	// target, it is Rank if the table has groups, and Squared otherwise.
	Objective string
	// Delta is the error at which the Huber loss changes from quadratic to linear. The default is the target's mean
	// absolute deviation.
	Delta float64
	// Quantile is the level that the objective Quantile predicts, between 0 and 1 (default 0.5).
	Quantile float64

	// Trees is the number of boosting rounds (default 100). A resumed job may raise it.
	Trees int
	// Depth is the maximum tree depth (default 6, or unlimited if Leaves is set).
	Depth int
	// Leaves, if not 0, is the maximum number of leaves per tree (LightGBM's num_leaves). Trees then grow
	// leaf-wise, best split first, instead of level-wise.
	Leaves int
	// Rate is the learning rate (default 0.1).
	Rate float64
	// Bins is the maximum number of histogram bins per column, from 4 to 256 (the default).
	Bins int

	// L1 and L2 are the regularization strengths for leaf values, like XGBoost's alpha and lambda.
	L1, L2 float64
	// LeastWeight is the minimum sum of hessians in a leaf (XGBoost's min_child_weight). The default is the
	// geometric mean of the row weights, or 1 without weights, so that their scale does not matter.
	LeastWeight float64
	// LeastRows is the minimum number of rows in a leaf (default 20 for Quantile).
	LeastRows int
	// LeastGain is the minimum gain of a split, like XGBoost's gamma.
	LeastGain float64

	// SampleRows is the fraction of rows sampled for each round (default 1).
	SampleRows float64
	// SampleColumns is the fraction of columns sampled for each tree (default 1).
	SampleColumns float64
	// Seed seeds the row and column sampling and the stochastic rounding of gradients.
	Seed uint64

	// Increasing and Decreasing name the columns that have monotone constraints.
	Increasing, Decreasing []string

	// Validation is an optional table that is evaluated after each round. It must have the columns of the training
	// table.
	Validation *table.Table
	// Patience, if not 0, enables early stopping: training stops after this many rounds without a lower validation
	// loss, and the model is truncated to its best round.
	Patience int
}

// Check returns an error if the options are invalid regardless of the table. Fit calls it.
func (o Options) Check() error {
	objectives := []string{Squared, Huber, Quantile, Poisson, Logistic, Softmax, Rank}
	switch {
	case o.Objective != "" && !slices.Contains(objectives, o.Objective):
		return fmt.Errorf("objective %q is unknown: use one of %s", o.Objective, strings.Join(objectives, ", "))
	case o.Depth > mostDepth && o.Leaves == 0:
		return fmt.Errorf("depth is %d: use at most %d, or limit the leaves too", o.Depth, mostDepth)
	case o.Leaves != 0 && (o.Leaves < 2 || o.Leaves > mostLeaves):
		return fmt.Errorf("leaves is %d: use 2 to %d", o.Leaves, mostLeaves)
	case o.Bins != 0 && (o.Bins < 4 || o.Bins > 256):
		return fmt.Errorf("bins is %d: use 4 to 256", o.Bins)
	case o.Delta != 0 && o.Objective != Huber:
		return fmt.Errorf("delta is %v, but only the objective %s has one: choose that, or leave delta out", o.Delta, Huber)
	case o.Quantile != 0 && o.Objective != Quantile:
		return fmt.Errorf("quantile is %v, but only the objective %s has one: choose that, or leave the quantile out", o.Quantile, Quantile)
	case !(o.Quantile >= 0 && o.Quantile < 1):
		return fmt.Errorf("quantile is %v: use a fraction between 0 and 1, such as 0.9", o.Quantile)
	case o.Objective == Quantile && len(o.Increasing)+len(o.Decreasing) > 0:
		return fmt.Errorf("the objective %s can't keep a column increasing or decreasing: leave that out, or choose %s", Quantile, Huber)
	}
	type number struct {
		name  string
		value float64
	}
	for _, n := range []number{{"rate", o.Rate}, {"the sample of rows", o.SampleRows}, {"the sample of columns", o.SampleColumns}} {
		if !(n.value >= 0 && n.value <= 1) {
			return fmt.Errorf("%s is %v: use a fraction above 0 and up to 1", n.name, n.value)
		}
	}
	for _, n := range []number{
		{"trees", float64(o.Trees)},
		{"depth", float64(o.Depth)},
		{"delta", o.Delta},
		{"l1", o.L1},
		{"l2", o.L2},
		{"least weight", o.LeastWeight},
		{"least rows", float64(o.LeastRows)},
		{"least gain", o.LeastGain},
		{"patience", float64(o.Patience)},
	} {
		if !(n.value >= 0) || math.IsInf(n.value, 0) {
			return fmt.Errorf("%s is %v: use a finite number that is not negative", n.name, n.value)
		}
	}
	for _, name := range o.Increasing {
		if slices.Contains(o.Decreasing, name) {
			return fmt.Errorf("column %q is both increasing and decreasing: choose one", name)
		}
	}
	return nil
}

// filled returns the options with the defaults that do not depend on the table.
func (o Options) filled() Options {
	if o.Leaves == 0 {
		o.Depth = cmp.Or(o.Depth, 6)
	}
	o.Depth = cmp.Or(o.Depth, mostLeaves)
	o.Trees = cmp.Or(o.Trees, 100)
	o.Rate = cmp.Or(o.Rate, 0.1)
	o.Bins = cmp.Or(o.Bins, 256)
	if o.Objective == Quantile {
		o.Quantile = cmp.Or(o.Quantile, 0.5)
		o.LeastRows = cmp.Or(o.LeastRows, quantileRows)
	}
	o.SampleRows = cmp.Or(o.SampleRows, 1)
	o.SampleColumns = cmp.Or(o.SampleColumns, 1)
	return o
}

// whyNoSplit returns advice on which options to change, for the warning that no tree has a split.
func (o Options) whyNoSplit() string {
	var limits []string
	for _, limit := range []struct {
		name  string
		value float64
	}{{"least weight", o.LeastWeight}, {"least rows", float64(o.LeastRows)}, {"least gain", o.LeastGain}, {"l1", o.L1}, {"l2", o.L2}} {
		if limit.value > 0 {
			limits = append(limits, fmt.Sprintf("%s (%v)", limit.name, limit.value))
		}
	}
	var advice []string
	if len(o.Increasing)+len(o.Decreasing) > 0 {
		advice = append(advice, "check the direction of the increasing and decreasing columns")
	}
	if limits != nil {
		advice = append(advice, "lower "+strings.Join(limits, " or "))
	}
	if advice == nil {
		return "check that the target and the columns vary, and add rows or lower the least weight"
	}
	return strings.Join(advice, ", or ")
}
