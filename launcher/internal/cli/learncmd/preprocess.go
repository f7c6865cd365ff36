package learncmd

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

// preprocessFlags holds the flags for feature preprocessing.
type preprocessFlags struct {
	encode.Options
	methods []string // values of --encode: METHOD or COLUMN=METHOD
	flagSet *pflag.FlagSet
}

// unscaled returns feature preprocessing options that don't standardize numeric columns. Users usually want the
// original units for models that are based on distances or variances.
func unscaled() *encode.Options {
	o := encode.Numeric()
	o.Scale = false
	return &o
}

func (o *preprocessFlags) flags(f *pflag.FlagSet, k kind) {
	if k.defaultPreprocessing == nil {
		return
	}
	o.Options, o.flagSet = *k.defaultPreprocessing, f
	methods, criteria := "onehot or hash", "variance"
	if k.predicts {
		methods, criteria = "onehot, hash or target", "variance,\ncorrelation, information or gain"
	}
	usual := o.Categories
	if usual == "" {
		usual = encode.Keep
	}
	f.BoolVar(&o.Scale, "scale", o.Scale, "standardize numeric columns to mean 0 and\nvariance 1")
	f.BoolVar(&o.Impute, "impute", o.Impute, "replace missing numbers with the mean of\ntheir column")
	f.StringSliceVar(&o.methods, "encode", nil, "encode categorical columns, as `[COLUMN=]HOW`:\n"+methods+" (default "+string(usual)+")")
	f.IntVar(&o.Width, "encode-width", 1024, "encode each categorical column into at most\n`N` columns")
	f.IntVar(&o.LeastRows, "encode-least-rows", max(o.LeastRows, 1), "give a category its own column if it has\nat least `N` rows")
	if k.predicts {
		f.IntVar(&o.Folds, "encode-folds", 5, "use `N` folds for target encoding")
		f.Float64Var(&o.Smoothing, "encode-smoothing", 10, "smooth target encoding with `N` average rows\nper category")
	}
	f.StringVar((*string)(&o.Select), "select", "", "drop columns whose `SCORE` is zero: "+criteria)
	f.IntVar(&o.Best, "best", 0, "with --select, keep at most `N` columns")
}

// check parses --encode and validates the options.
func (o *preprocessFlags) check() error {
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
		return errors.New("--best requires --select variance, correlation, information or gain")
	}
	return o.Check()
}

// changes reports whether preprocessing would modify t, or was explicitly requested.
func (o *preprocessFlags) changes(t *table.Table) bool {
	if o.flagSet == nil {
		return false
	}
	encodes := o.Categories != "" && o.Categories != encode.Keep
	return o.Scale || o.Select != "" || len(o.Methods) > 0 || o.Impute && o.flagSet.Changed("impute") ||
		slices.ContainsFunc(t.Columns(), func(c table.Column) bool {
			return c.Categories != nil && encodes || c.Categories == nil && c.Missing > 0 && o.Impute
		})
}

// apply fits the feature preprocessing on the training rows only, and replaces in.train and in.held with their
// preprocessed versions.
func (o *preprocessFlags) apply(s *worker.Session, in *fitState) error {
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
