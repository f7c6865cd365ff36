//go:build !train

package main

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/worker"
)

// treesLearner is the flags of gorun learn trees.
type treesLearner struct {
	trees.Options
	flagged *pflag.FlagSet
}

func (o *treesLearner) flags(f *pflag.FlagSet, t *table.Options) {
	o.flagged = f
	f.IntVar(&o.Trees, "trees", 100, "`N` rounds")
	f.IntVar(&o.Depth, "depth", 0, "`N` splits from root to leaf (default 6)")
	f.IntVar(&o.Leaves, "leaves", 0, "`N` leaves a tree; the best is split first")
	f.Float64Var(&o.Rate, "rate", 0.1, "the `FACTOR` of each tree")
	f.IntVar(&o.Bins, "bins", 256, "`N` bins a column")
	f.IntVar(&o.Patience, "patience", 0, "stop after `N` rounds that validate no better")
	f.StringVar(&o.Objective, "objective", "", "`LOSS`: squared, huber, quantile, poisson,\nlogistic, softmax or rank (default: by target)")
	f.Float64Var(&o.Delta, "delta", 0, "the `ERROR` from which Huber's loss is linear")
	f.Float64Var(&o.Quantile, "quantile", 0, "the `LEVEL` of --objective quantile (default 0.5)")
	f.StringVar(&t.Group, "group", "", "rank rows that have one value in `COLUMN`")
	f.Float64Var(&o.L1, "l1", 0, "`PENALTY` on the sizes of leaves")
	f.Float64Var(&o.L2, "l2", 0, "`PENALTY` on their squares")
	f.Float64Var(&o.LeastWeight, "least-weight", 1, "the least `SUM` of hessians in a leaf; unless\ngiven, times a typical row's weight")
	f.IntVar(&o.LeastRows, "least-rows", 0, "a leaf has `N` rows at least")
	f.Float64Var(&o.LeastGain, "least-gain", 0, "the least `GAIN` of a split")
	f.Float64Var(&o.SampleRows, "sample-rows", 1, "the `PART` of the rows for a round")
	f.Float64Var(&o.SampleColumns, "sample-columns", 1, "the `PART` of the columns for a tree")
	f.StringSliceVar(&o.Increasing, "increasing", nil, "`NAMES` with which the answer only rises")
	f.StringSliceVar(&o.Decreasing, "decreasing", nil, "`NAMES` with which it only falls")
}

// taskOf is what an objective of trees or of linear models makes of the target.
func taskOf(objective string) table.Task {
	switch objective {
	case "":
		return table.Guess
	case trees.Logistic, trees.Softmax:
		return table.Classes
	}
	return table.Numbers
}

func (o *treesLearner) check(validated bool) (table.Task, error) {
	if o.Patience > 0 && !validated {
		return table.Guess, errors.New("--patience: by which rows? name them with --validate FILE, or --validate 0.2")
	}
	return taskOf(o.Objective), o.Check()
}

func (o *treesLearner) fit(s *worker.Session, in *study) error {
	options := o.Options
	options.Validation, options.Seed = in.held, in.seed
	if !o.flagged.Changed("least-weight") {
		options.LeastWeight = 0 // which follows the scale of the weights
	}
	m, err := trees.Fit(s, in.train, options)
	if err != nil {
		return err
	}
	if target, _ := in.train.Target(); len(target.Categories) == 2 && len(o.Increasing)+len(o.Decreasing) > 0 && !in.trial {
		s.Log("--increasing and --decreasing apply to the probability of %q: swap them if you mean that of %q", target.Categories[1], target.Categories[0])
	}
	all, gain := m.Importance(), 0.0
	for _, i := range all {
		gain += i.Gain
	}
	for _, i := range all {
		if i.Gain > 0 {
			in.result.Importance = append(in.result.Importance, named{Name: i.Column, Value: i.Gain / gain})
		}
	}
	largestFirst(in.result.Importance)
	return in.save(s, m)
}
