package trees

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/learn/table"
)

// The objectives: the losses that trees can lower.
const (
	Squared  = "squared"  // regression
	Huber    = "huber"    // regression in which a large error counts by its size, not its square
	Quantile = "quantile" // a quantile of the target, by the pinball loss
	Poisson  = "poisson"  // counts; the score is the logarithm of the answer
	Logistic = "logistic" // two classes
	Softmax  = "softmax"  // any number of classes, with a tree for each in every round
	Rank     = "rank"     // the order within groups, by LambdaMART; the target is a grade from 0 to 31
)

const (
	mostDepth  = 16
	mostLeaves = 1 << mostDepth
)

// Options say which trees to grow. The zero value works.
type Options struct {
	// Objective names the loss. The default is Rank for a table with groups, Logistic for two
	// classes, Softmax for more, and else Squared.
	Objective string
	// Delta is the error at which Huber's loss turns from squares to sizes. The default is the
	// mean distance of the target from its mean.
	Delta float64
	// Quantile is the level that the objective Quantile predicts, between 0 and 1 (default 0.5).
	Quantile float64

	// Trees is the number of rounds (default 100). A resumed job may ask for more.
	Trees int
	// Depth is the most splits between root and leaf (default 6, or no limit with Leaves).
	Depth int
	// Leaves, if not 0, is the most leaves of a tree. The best leaf is then split first, not a
	// whole level.
	Leaves int
	// Rate is the factor of each tree's values (default 0.1).
	Rate float64
	// Bins is the most bins of a column, from 4 to 256 (the default).
	Bins int

	// L1 and L2 are penalties on the values of leaves, as XGBoost's alpha and lambda.
	L1, L2 float64
	// LeastWeight is the least sum of hessians in a leaf. The default is 1, times the geometric
	// mean of the rows' weights, so that the scale of the weights does not matter.
	LeastWeight float64
	// LeastRows is the least number of rows in a leaf (default 20 for Quantile).
	LeastRows int
	// LeastGain is what a split must gain, as XGBoost's gamma.
	LeastGain float64

	// SampleRows is the fraction of the rows that a round learns from (default 1).
	SampleRows float64
	// SampleColumns is the fraction of the columns that a tree may split by (default 1).
	SampleColumns float64
	// Seed chooses those samples, and how gradients are rounded.
	Seed uint64

	// Increasing and Decreasing name columns with which the score only rises, or only falls.
	Increasing, Decreasing []string

	// Validation is measured after each round. It has the columns of the training table.
	Validation *table.Table
	// Patience, if not 0, stops after so many rounds without a lower validation loss. The model
	// then ends with its best round.
	Patience int
}

// Check returns an error if the options fit no table. Fit calls it.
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

// filled returns the options with the defaults that no table has a say in.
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

// whyNoSplit returns advice for a model without a split.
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
