package runcmd

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
)

// viewFlags defines the monitoring flags. Only --help-all lists them.
func viewFlags(all *pflag.FlagSet, v *launcher.Views) {
	f := pflag.NewFlagSet("views", pflag.ContinueOnError)
	f.SortFlags = false
	f.StringArrayVar(&v.Notify, "notify", nil, "notify a `URL` or command of lost ranks, failures and the job's end")
	f.StringVar(&v.TensorBoard, "tensorboard", "", "write TensorBoard logs under `DIR`, s3://, gs:// or az://")
	f.IntVar(&v.Histograms, "histograms", 0, "add parameter histograms to the TensorBoard logs every `STEPS`")
	f.BoolVar(&v.NoMLflow, "no-mlflow", false, "don't log the run to the server in MLFLOW_TRACKING_URI")
	f.StringVar(&v.Listen, "listen", "", "serve a live dashboard and Prometheus /metrics at `[IP]:PORT`")
	f.StringVar(&v.TokenFile, "token-file", "", "protect the dashboard with the token in `FILE`, and allow remote access")

	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	all.AddFlagSet(f)
}
