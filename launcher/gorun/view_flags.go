package main

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
)

// viewFlags are the flags that say how a run is shown. Only --help-all has them.
func viewFlags(all *pflag.FlagSet, v *launcher.Views) {
	f := pflag.NewFlagSet("views", pflag.ContinueOnError)
	f.SortFlags = false
	f.StringArrayVar(&v.Notify, "notify", nil, "tell a `URL` or a command of losses, failures and the end")
	f.StringVar(&v.TensorBoard, "tensorboard", "", "write the run for TensorBoard below `DIR`, s3://, gs:// or az://")
	f.IntVar(&v.Histograms, "histograms", 0, "with histograms of the parameters every `STEPS`")
	f.BoolVar(&v.NoMLflow, "no-mlflow", false, "don't log the run to the server that MLFLOW_TRACKING_URI names")
	f.StringVar(&v.Listen, "listen", "", "serve a live page and /metrics at `[IP]:PORT`")
	f.StringVar(&v.TokenFile, "token-file", "", "the page asks for the token in `FILE`, and serves other hosts too")

	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	all.AddFlagSet(f)
}
