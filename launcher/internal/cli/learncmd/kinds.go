package learncmd

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/encode"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// A kind describes one type of model that gorun learn can train, such as trees or kmeans. Each kind is a
// subcommand.
type kind struct {
	name, short, example string
	predicts             bool            // supervised: has a target and can be validated
	defaultPreprocessing *encode.Options // default preprocessing; nil if the kind has no preprocessing flags
	newLearner           func() learner
	mutable              []string // flags that a resumed job may change
	memoryAdvice         string   // advice on reducing memory use
}

var kinds = []kind{
	{
		name: "trees", short: "Train gradient-boosted decision trees",
		predicts: true, defaultPreprocessing: &encode.Options{}, newLearner: func() learner { return new(treesLearner) },
		example:      "  gorun learn trees flights.csv --target delayed -o models/delays",
		mutable:      []string{"trees", "patience"},
		memoryAdvice: "use fewer --bins, columns (--ignore) or ranks per host (-np)",
	},
	{
		name: "linear", short: "Fit a linear or logistic regression model",
		predicts: true, defaultPreprocessing: new(encode.Numeric()), newLearner: func() learner { return new(linearLearner) },
		example:      "  gorun learn linear clicks.svm --l1 1e-4 -o models/clicks",
		mutable:      []string{"iterations"},
		memoryAdvice: "use fewer columns (--ignore, --encode-width) or ranks per host (-np)",
	},
	{
		name: "kmeans", short: "Cluster rows with k-means", defaultPreprocessing: unscaled(), newLearner: func() learner { return new(kmeansLearner) },
		example:      "  gorun learn kmeans customers.csv --k 8 -o models/groups",
		mutable:      []string{"iterations", "starts"},
		memoryAdvice: "use a lower --k, or fewer columns (--ignore) or ranks per host (-np)",
	},
	{
		name: "pca", short: "Run principal component analysis (PCA)", defaultPreprocessing: unscaled(), newLearner: func() learner { return new(pcaLearner) },
		example:      "  gorun learn pca pixels.npy --components 20 -o models/small",
		mutable:      []string{"whiten"},
		memoryAdvice: "use fewer --components, columns (--ignore) or ranks per host (-np)",
	},
	{
		name: "neighbours", short: "Build an HNSW index for nearest-neighbor search", newLearner: func() learner { return new(neighboursLearner) },
		example:      "  gorun learn neighbours vectors.npy --metric cosine -o models/near",
		mutable:      []string{"k", "search-effort"},
		memoryAdvice: "use fewer --links, columns (--ignore) or ranks per host (-np)",
	},
}

// A learner holds the options of one kind of model, and trains it.
type learner interface {
	flags(f *pflag.FlagSet, t *table.Options)
	// check returns an error for options that are invalid regardless of the data. It also returns the task
	// (classification, regression or no target) that the options imply. validated is whether --validate was given.
	check(validated bool) (table.Task, error)
	// fit trains and saves the model, and adds its metrics to the report in.result.
	fit(s *worker.Session, in *fitState) error
}

// fitState holds the tables that a learner trains and validates on, and the report that it fills in. It is rebuilt
// in each generation, that is, after every change in the job's membership.
type fitState struct {
	opened      *table.Table
	chain       []learn.Model // preprocessing steps that produce train and held
	train, held *table.Table  // preprocessed training and validation rows; held is nil without --validate
	seed        uint64
	trial       bool // a cross-validation fold, whose model is not saved
	result      report

	rawTrain, rawHeld *table.Table // train and held before preprocessing
}

// save records the metrics of the trained model m, and writes the preprocessing steps and m to the output bundle.
// For a cross-validation fold, it only records the metrics.
func (in *fitState) save(s *worker.Session, m learn.Model) error {
	in.result.Metrics = m.Metrics()
	if in.trial {
		return nil
	}
	if err := in.reportMetrics(s); err != nil {
		return err
	}
	return learn.SaveValidated(s, in.result.Bundle, in.opened, in.rawTrain, in.rawHeld, append(in.chain, m)...)
}
