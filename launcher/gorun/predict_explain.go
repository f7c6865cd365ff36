//go:build !train

package main

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/predict"
)

// reasonFlags adds those of gorun predict that ask for reasons.
func reasonFlags(f *pflag.FlagSet, r *predict.Reasons) {
	f.StringVar((*string)(&r.Method), "explain", "", "add the reasons of each answer, by a `METHOD`: treeshap, gradients or occlusion")
	f.Lookup("explain").NoOptDefVal = string(explain.Auto)
	f.StringVar(&r.Class, "class", "", "explain this `CLASS` (default: the answered one)")
	f.StringSliceVar(&r.Reference, "reference", nil, "`NUMBERS` that rows are compared with: one, or one for each column (default: the baseline's)")
	f.IntVar(&r.Strongest, "strongest", 0, "write only the `N` strongest reasons (default: all; 5 of texts and wide rows)")
	f.StringVar(&r.HeatMaps, "heat-maps", "", "draw the reasons of each picture as a PNG in `DIR`")
}

// askedReasons is what those flags ask for; nil for no reasons.
func askedReasons(f *pflag.FlagSet, r predict.Reasons) (*predict.Reasons, error) {
	if f.Changed("explain") {
		if f.Changed("strongest") && (r.Strongest < 1 || r.Strongest > 1024) {
			return nil, launcher.Usage("predict: --strongest must be 1 to 1024")
		}
		return &r, nil
	}
	for _, name := range []string{"class", "reference", "strongest", "heat-maps"} {
		if f.Changed(name) {
			return nil, launcher.Usage("predict: --" + name + " needs --explain")
		}
	}
	return nil, nil
}
