package learncmd

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/worker"
)

// treesLearner implements gorun learn trees.
type treesLearner struct {
	trees.Options
	flagSet *pflag.FlagSet
}

func (o *treesLearner) flags(f *pflag.FlagSet, t *table.Options) {
	o.flagSet = f
	f.IntVar(&o.Trees, "trees", 100, "run `N` boosting rounds")
	f.IntVar(&o.Depth, "depth", 0, "limit the tree depth to `N` (default 6)")
	f.IntVar(&o.Leaves, "leaves", 0, "grow trees best-first, up to `N` leaves")
	f.Float64Var(&o.Rate, "rate", 0.1, "learning rate `FACTOR`")
	f.IntVar(&o.Bins, "bins", 256, "`N` histogram bins per column")
	f.IntVar(&o.Patience, "patience", 0, "stop early after `N` rounds without a better\nvalidation result")
	f.StringVar(&o.Objective, "objective", "", "`LOSS`: squared, huber, quantile, poisson,\nlogistic, softmax or rank (default: by target)")
	f.Float64Var(&o.Delta, "delta", 0, "`ERROR` above which the Huber loss is linear")
	f.Float64Var(&o.Quantile, "quantile", 0, "`LEVEL` for --objective quantile (default 0.5)")
	f.StringVar(&t.Group, "group", "", "`COLUMN` that groups rows for validation and\nranking; a numeric target is ranked by default")
	f.Float64Var(&o.L1, "l1", 0, "L1 `PENALTY` on leaf values")
	f.Float64Var(&o.L2, "l2", 0, "L2 `PENALTY` on leaf values")
	f.Float64Var(&o.LeastWeight, "least-weight", 1, "minimum `SUM` of hessians in a leaf; if unset,\nscaled by a typical row weight")
	f.IntVar(&o.LeastRows, "least-rows", 0, "require at least `N` rows per leaf")
	f.Float64Var(&o.LeastGain, "least-gain", 0, "minimum `GAIN` of a split")
	f.Float64Var(&o.SampleRows, "sample-rows", 1, "`FRACTION` of rows per round")
	f.Float64Var(&o.SampleColumns, "sample-columns", 1, "`FRACTION` of columns per tree")
	f.StringSliceVar(&o.Increasing, "increasing", nil, "`NAMES` of columns in which the prediction must\nbe monotonically increasing")
	f.StringSliceVar(&o.Decreasing, "decreasing", nil, "`NAMES` of columns in which the prediction must\nbe monotonically decreasing")
}

// taskOf returns the task that an objective of trees or linear models implies.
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
		return table.Guess, errors.New("--patience requires validation rows; add --validate FILE or --validate 0.2")
	}
	return taskOf(o.Objective), o.Check()
}

func (o *treesLearner) fit(s *worker.Session, in *fitState) error {
	options := o.Options
	options.Validation, options.Seed = in.held, in.seed
	if !o.flagSet.Changed("least-weight") {
		options.LeastWeight = 0 // 0 selects a default that scales with the row weights
	}
	if target, _ := in.train.Target(); o.Objective == "" && o.flagSet.Changed("group") && target.Categories == nil && !in.trial {
		s.Log("note: --group with a numeric target trains a ranker (--objective rank): " +
			"to only keep groups together in validation, pass --task classes or --objective squared")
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
			in.result.Importance = append(in.result.Importance, namedValue{Name: i.Column, Value: i.Gain / gain})
		}
	}
	largestFirst(in.result.Importance)
	return in.save(s, m)
}
