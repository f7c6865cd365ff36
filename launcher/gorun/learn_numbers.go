//go:build !train

package main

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

// linearLearner is the flags of gorun learn linear.
type linearLearner struct {
	linear.Options
	flagged *pflag.FlagSet
}

func (o *linearLearner) flags(f *pflag.FlagSet, _ *table.Options) {
	o.flagged = f
	f.StringVar((*string)(&o.Loss), "objective", "", "`LOSS`: squared, huber, poisson, logistic or\nsoftmax (default: by the target)")
	f.Float64Var(&o.L1, "l1", 0, "`PENALTY` on the sizes of coefficients")
	f.Float64Var(&o.L2, "l2", 0, "`PENALTY` on half their squares")
	f.Float64Var(&o.Delta, "delta", 0, "Huber's loss is linear from this `ERROR` (default 1)")
	f.IntVar(&o.Iterations, "iterations", 500, "`N` at most")
	f.Float64Var(&o.Tolerance, "tolerance", 1e-4, "stop at a gradient below `X`")
}

func (o *linearLearner) check(bool) (table.Task, error) { return taskOf(string(o.Loss)), o.Check() }

// model fits the model. Without a penalty, classes that can be separated have no best coefficients:
// these grow for as long as the search runs, and new rows get absurd probabilities. Unless flags
// say otherwise, such a classifier is fitted again with scikit-learn's default penalty.
func (o *linearLearner) model(s *worker.Session, in *study) (*linear.Model, error) {
	options := o.Options
	options.Validation = in.held
	m, err := linear.Fit(s, in.train, options)
	if err != nil || !m.Loss.Classifies() || slices.ContainsFunc([]string{"l1", "l2", "iterations", "tolerance"}, o.flagged.Changed) {
		return m, err
	}
	if m.Converged && m.Metrics()["accuracy"] < 1 {
		return m, nil
	}
	options.L2 = 1 / float64(in.train.Rows())
	s.Log("without a penalty the coefficients keep growing, so the model is fitted again with --l2 %.3g (1/rows): --l2 0 prevents this", options.L2)
	return linear.Fit(s, in.train, options)
}

func (o *linearLearner) fit(s *worker.Session, in *study) error {
	m, err := o.model(s, in)
	if err != nil {
		return err
	}
	classes := make([]string, m.Outputs())
	if target, _ := in.train.Target(); len(classes) > 1 {
		classes = target.Categories
	}
	for k, intercept := range m.Intercept {
		in.result.Intercepts = append(in.result.Intercepts, named{Name: "intercept", Class: classes[k], Value: intercept})
	}
	all := m.Coefficients()
	for _, column := range m.Columns {
		for k, c := range all[column] {
			if c != 0 {
				in.result.Coefficients = append(in.result.Coefficients, named{Name: column, Class: classes[k], Value: float64(c)})
			}
		}
	}
	largestFirst(in.result.Coefficients)
	return in.save(s, m)
}

// kmeansLearner is the flags of gorun learn kmeans.
type kmeansLearner struct{ cluster.Options }

func (o *kmeansLearner) flags(f *pflag.FlagSet, _ *table.Options) {
	f.IntVarP(&o.K, "k", "k", 8, "`N` clusters")
	f.IntVar(&o.Starts, "starts", 1, "keep the best of `N` runs")
	f.IntVar(&o.Iterations, "iterations", 300, "`N` at most")
	f.Float64Var(&o.Tolerance, "tolerance", 1e-4, "stop at moves of centres below `X`")
}

func (o *kmeansLearner) check(bool) (table.Task, error) { return table.NoTarget, o.Check() }

func (o *kmeansLearner) fit(s *worker.Session, in *study) error {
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
		in.result.Clusters = append(in.result.Clusters, named{Name: strconv.Itoa(c), Value: size / all})
	}
	largestFirst(in.result.Clusters)
	return in.save(s, m)
}

// pcaLearner is the flags of gorun learn pca.
type pcaLearner struct{ factors.Options }

func (o *pcaLearner) flags(f *pflag.FlagSet, _ *table.Options) {
	f.IntVar(&o.Components, "components", 0, "`N` components (default 10)")
	f.BoolVar(&o.Whiten, "whiten", false, "give each the variance 1")
	f.BoolVar(&o.Uncentred, "uncentred", false, "keep the columns' means: a truncated SVD")
	f.StringVar((*string)(&o.Method), "method", "", "`NAME`: exact or randomised (default: by width)")
	f.IntVar(&o.Iterations, "iterations", 30, "`N` at most, if randomised")
	f.Float64Var(&o.Tolerance, "tolerance", 1e-3, "stop when one gains less than `X`")
}

func (o *pcaLearner) check(bool) (table.Task, error) { return table.NoTarget, o.Check() }

func (o *pcaLearner) fit(s *worker.Session, in *study) error {
	o.Seed = in.seed
	m, err := factors.Fit(s, in.train, o.Options)
	if err != nil {
		return err
	}
	for c, share := range m.Explained {
		in.result.Explained = append(in.result.Explained, named{Name: fmt.Sprint("component", c+1), Value: share})
	}
	return in.save(s, m)
}
