package main

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
)

// viewFlags are the flags that say how a run is shown. Only --help-all has them.
func viewFlags(all *pflag.FlagSet, v *launcher.Views) {
	f := pflag.NewFlagSet("views", pflag.ContinueOnError)
	f.SortFlags = false

	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	all.AddFlagSet(f)
}
