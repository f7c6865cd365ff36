package learncmd

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn/cluster"
	"github.com/gorun-ml/gorun/learn/factors"
	"github.com/gorun-ml/gorun/learn/linear"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// linearLearner implements gorun learn linear.
type linearLearner struct {
	linear.Options
	flagSet *pflag.FlagSet
}

func (o *linearLearner) flags(f *pflag.FlagSet, t *table.Options) {
	o.flagSet = f
	f.StringVar((*string)(&o.Loss), "objective", "", "`LOSS`: squared, huber, poisson, logistic or\nsoftmax (default: chosen from the target)")
	f.StringVar(&t.Group, "group", "", "`COLUMN` whose groups stay together in validation")
	f.Float64Var(&o.L1, "l1", 0, "L1 `PENALTY` on the coefficients")
	f.Float64Var(&o.L2, "l2", 0, "L2 `PENALTY` on half the squared coefficients")
	f.Float64Var(&o.Delta, "delta", 0, "`ERROR` above which the Huber loss is linear\n(default 1)")
	f.IntVar(&o.Iterations, "iterations", 500, "run at most `N` iterations")
	f.Float64Var(&o.Tolerance, "tolerance", 1e-4, "stop at a gradient below `X`")
}

func (o *linearLearner) check(bool) (table.Task, error) { return taskOf(string(o.Loss)), o.Check() }

// model fits and returns the linear model. Without regularization, linearly separable classes have no optimal
// coefficients: they grow for as long as the optimizer runs, and new rows get extreme probabilities. Unless flags
// specify otherwise, such a classifier is refitted with scikit-learn's default penalty.
func (o *linearLearner) model(s *worker.Session, in *fitState) (*linear.Model, error) {
	options := o.Options
	options.Validation = in.held
	m, err := linear.Fit(s, in.train, options)
	if err != nil || !m.Loss.Classifies() || slices.ContainsFunc([]string{"l1", "l2", "iterations", "tolerance"}, o.flagSet.Changed) {
		return m, err
	}
	if m.Converged && m.Metrics()["accuracy"] < 1 {
		return m, nil
	}
	options.L2 = 1 / float64(in.train.Rows())
	s.Log("without a penalty the coefficients keep growing, so the model is refitted with --l2 %.3g (1/rows); --l2 0 prevents this", options.L2)
	return linear.Fit(s, in.train, options)
}

func (o *linearLearner) fit(s *worker.Session, in *fitState) error {
	m, err := o.model(s, in)
	if err != nil {
		return err
	}
	classes := make([]string, m.Outputs())
	target, _ := in.train.Target()
	if len(classes) > 1 {
		classes = target.Categories
	}
	for k, intercept := range m.Intercept {
		in.result.Intercepts = append(in.result.Intercepts, namedValue{Name: "intercept", Class: classes[k], Value: intercept})
	}
	all := m.Coefficients()
	for _, column := range m.Columns {
		for k, c := range all[column] {
			if c != 0 {
				in.result.Coefficients = append(in.result.Coefficients, namedValue{Name: column, Class: classes[k], Value: float64(c)})
			}
		}
	}
	largestFirst(in.result.Coefficients)
	return in.save(s, m)
}

// kmeansLearner implements gorun learn kmeans.
type kmeansLearner struct{ cluster.Options }

func (o *kmeansLearner) flags(f *pflag.FlagSet, _ *table.Options) {
	f.IntVarP(&o.K, "k", "k", 8, "find `N` clusters")
	f.IntVar(&o.Starts, "starts", 1, "keep the best of `N` restarts")
	f.IntVar(&o.Iterations, "iterations", 300, "run at most `N` iterations")
	f.Float64Var(&o.Tolerance, "tolerance", 1e-4, "stop when the centroids move less than `X`\nin an iteration")
}

func (o *kmeansLearner) check(bool) (table.Task, error) { return table.NoTarget, o.Check() }

func (o *kmeansLearner) fit(s *worker.Session, in *fitState) error {
	o.Seed = in.seed
	m, err := cluster.Fit(s, in.train, o.Options)
	if err != nil {
		return err
	}
	all := 0.0
	for _, size := range m.Sizes {
		all += size
	}
	for c, size := range m.Sizes {
		in.result.Clusters = append(in.result.Clusters, namedValue{Name: strconv.Itoa(c), Value: size / all})
	}
	largestFirst(in.result.Clusters)
	return in.save(s, m)
}

// pcaLearner implements gorun learn pca.
type pcaLearner struct{ factors.Options }

func (o *pcaLearner) flags(f *pflag.FlagSet, _ *table.Options) {
	f.IntVar(&o.Components, "components", 0, "keep `N` components (default 10)")
	f.BoolVar(&o.Whiten, "whiten", false, "scale each component to unit variance")
	f.BoolVar(&o.Uncentred, "uncentred", false, "don't subtract column means (truncated SVD)")
	f.StringVar((*string)(&o.Method), "method", "", "solver `NAME`: exact or randomised\n(default: by the number of columns)")
	f.IntVar(&o.Iterations, "iterations", 30, "run at most `N` iterations of the randomised\nsolver")
	f.Float64Var(&o.Tolerance, "tolerance", 1e-3, "stop when an iteration improves the result\nby less than `X`")
}

func (o *pcaLearner) check(bool) (table.Task, error) { return table.NoTarget, o.Check() }

func (o *pcaLearner) fit(s *worker.Session, in *fitState) error {
	o.Seed = in.seed
	m, err := factors.Fit(s, in.train, o.Options)
	if err != nil {
		return err
	}
	for c, share := range m.Explained {
		in.result.Explained = append(in.result.Explained, namedValue{Name: fmt.Sprint("component", c+1), Value: share})
	}
	return in.save(s, m)
}
