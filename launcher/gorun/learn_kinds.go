//go:build !train

package main

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/encode"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// kind is a command below gorun learn.
type kind struct {
	name, short, example string
	predicts             bool            // it has a target, and can be validated
	prepares             *encode.Options // unless flags say otherwise; nil where there are no such flags
	fresh                func() learner
	free                 []string // flags that a resumed job may change
	smaller              string   // how to need less memory
}

var kinds = []kind{
	{
		name: "trees", short: "Grow boosted trees", predicts: true, prepares: &encode.Options{}, fresh: func() learner { return new(treesLearner) },
		example: "  gorun learn trees flights.csv --target delayed -o models/delays",
		free:    []string{"trees", "patience"},
		smaller: "use fewer --bins, columns (--ignore) or ranks per host (-np)",
	},
	{
		name: "linear", short: "Fit a linear model", predicts: true, prepares: new(encode.Numeric()), fresh: func() learner { return new(linearLearner) },
		example: "  gorun learn linear clicks.svm --l1 1e-4 -o models/clicks",
		free:    []string{"iterations"},
		smaller: "use fewer columns (--ignore, --encode-width) or ranks per host (-np)",
	},
	{
		name: "kmeans", short: "Find clusters by k-means", prepares: unscaled(), fresh: func() learner { return new(kmeansLearner) },
		example: "  gorun learn kmeans customers.csv --k 8 -o models/groups",
		free:    []string{"iterations", "starts"},
		smaller: "use a lower --k, or fewer columns (--ignore) or ranks per host (-np)",
	},
	{
		name: "pca", short: "Find principal components", prepares: unscaled(), fresh: func() learner { return new(pcaLearner) },
		example: "  gorun learn pca pixels.npy --components 20 -o models/small",
		free:    []string{"whiten"},
		smaller: "use fewer --components, columns (--ignore) or ranks per host (-np)",
	},
	{
		name: "neighbours", short: "Index vectors to find near ones", fresh: func() learner { return new(neighboursLearner) },
		example: "  gorun learn neighbours vectors.npy --metric cosine -o models/near",
		free:    []string{"k", "search-effort"},
		smaller: "use fewer --links, columns (--ignore) or ranks per host (-np)",
	},
}

// learner is the options of one kind.
type learner interface {
	flags(f *pflag.FlagSet, t *table.Options)
	// check refuses options that fit no table, and says what they make of the target.
	check(validated bool) (table.Task, error)
	// fit learns, saves, and adds to the result.
	fit(s *worker.Session, in *study) error
}

// study is what a learner works with in one generation.
type study struct {
	opened      *table.Table
	chain       []learn.Model // that makes train and held of its rows
	train, held *table.Table  // held is nil without --validate
	seed        uint64
	trial       bool // a fold of a cross-validation, whose model is not saved
	result      report

	rawTrain, rawHeld *table.Table // train and held before the chain
}

// save ends the chain with a model.
func (in *study) save(s *worker.Session, m learn.Model) error {
	in.result.Metrics = m.Metrics()
	if in.trial {
		return nil
	}
	return learn.SaveValidated(s, in.result.Bundle, in.opened, in.rawTrain, in.rawHeld, append(in.chain, m)...)
}
