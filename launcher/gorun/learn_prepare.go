//go:build !train

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn/encode"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// preparing is the flags that say how columns are prepared.
type preparing struct {
	encode.Options
	methods []string // METHOD or COLUMN=METHOD
	flagged *pflag.FlagSet
}

// unscaled leaves numbers in their units, as distances and variances are usually meant.
func unscaled() *encode.Options {
	o := encode.Numeric()
	o.Scale = false
	return &o
}

func (o *preparing) flags(f *pflag.FlagSet, k kind) {
	if k.prepares == nil {
		return
	}
	o.Options, o.flagged = *k.prepares, f
	methods, criteria := "onehot or hash", "variance"
	if k.predicts {
		methods, criteria = "onehot, hash or target", "variance,\ncorrelation, information or gain"
	}
	usual := o.Categories
	if usual == "" {
		usual = encode.Keep
	}
	f.BoolVar(&o.Scale, "scale", o.Scale, "give numbers mean 0 and variance 1")
	f.BoolVar(&o.Impute, "impute", o.Impute, "a missing number becomes the mean")
	f.StringSliceVar(&o.methods, "encode", nil, "`[COLUMN=]HOW` categories become numbers:\n"+methods+" (default "+string(usual)+")")
	f.IntVar(&o.Width, "encode-width", 1024, "into `N` columns each, at most")
	f.IntVar(&o.LeastRows, "encode-least-rows", max(o.LeastRows, 1), "`N` rows earn a category its own column")
	if k.predicts {
		f.IntVar(&o.Folds, "encode-folds", 5, "`N` parts for encoding by the target")
		f.Float64Var(&o.Smoothing, "encode-smoothing", 10, "with `N` more average rows a category")
	}
	f.StringVar((*string)(&o.Select), "select", "", "drop columns that have no `SCORE`: "+criteria)
	f.IntVar(&o.Best, "best", 0, "with --select, keep `N` columns at most")
}

// check reads --encode too.
func (o *preparing) check() error {
	o.Methods = map[string]encode.Method{}
	for _, typed := range o.methods {
		switch at := strings.LastIndex(typed, "="); {
		case at == len(typed)-1:
			return fmt.Errorf("--encode %s: want a method, as in --encode hash or --encode city=target", typed)
		case at < 0:
			o.Categories = encode.Method(typed)
		default:
			o.Methods[typed[:at]] = encode.Method(typed[at+1:])
		}
	}
	if o.Best > 0 && o.Select == "" {
		return errors.New("--best: by which score? add --select variance, correlation, information or gain")
	}
	return o.Check()
}

// changes says whether preparing does anything to a table, or was asked for by name.
func (o *preparing) changes(t *table.Table) bool {
	if o.flagged == nil {
		return false
	}
	encodes := o.Categories != "" && o.Categories != encode.Keep
	return o.Scale || o.Select != "" || len(o.Methods) > 0 || o.Impute && o.flagged.Changed("impute") ||
		slices.ContainsFunc(t.Columns(), func(c table.Column) bool {
			return c.Categories != nil && encodes || c.Categories == nil && c.Missing > 0 && o.Impute
		})
}

// apply learns an encoder from the training rows alone, and puts its tables in the place of a study's.
func (o *preparing) apply(s *worker.Session, in *study) error {
	if !o.changes(in.train) && (in.held == nil || !o.changes(in.held)) {
		return nil
	}
	o.Seed = in.seed
	e, err := encode.Fit(s, in.train, o.Options)
	if err != nil {
		return err
	}
	in.chain, in.result.Scaled = append(in.chain, e), o.Scale
	if in.train, err = e.Apply(s, in.train); err == nil && in.held != nil {
		in.held, err = e.Apply(s, in.held)
	}
	return err
}
