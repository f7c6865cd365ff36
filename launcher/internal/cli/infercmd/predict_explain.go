package infercmd

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/predict"
)

// explainFlags defines the feature attribution flags of gorun predict.
func explainFlags(f *pflag.FlagSet, r *predict.Reasons) {
	f.StringVar((*string)(&r.Method), "explain", "", "add feature attributions to each prediction, by `METHOD`: treeshap, gradients or occlusion")
	f.Lookup("explain").NoOptDefVal = string(explain.Auto)
	f.StringVar(&r.Class, "class", "", "explain the prediction for `CLASS` (default: the predicted class)")
	f.StringSliceVar(&r.Reference, "reference", nil,
		"attribute relative to these `NUMBERS`: one for all columns, or one per column (default: from the bundle's baseline)")
	f.IntVar(&r.Strongest, "strongest", 0, "write only the `N` largest attributions (default: all; 5 for text and wide rows)")
	f.StringVar(&r.HeatMaps, "heat-maps", "", "write a PNG heat map of each image's attributions to `DIR`")
}

// explainOptions returns the attribution options, or nil without --explain.
func explainOptions(f *pflag.FlagSet, r predict.Reasons) (*predict.Reasons, error) {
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
