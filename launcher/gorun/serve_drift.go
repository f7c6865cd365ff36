//go:build !train

package main

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// drifting is whether versions are watched for drift.
type drifting struct {
	on   bool
	flag *pflag.Flag
}

func (d *drifting) flags(f *pflag.FlagSet) {
	f.BoolVar(&d.on, "drift", false, "compare inputs and answers with the bundle's baseline (default with --notify)")
	d.flag = f.Lookup("drift")
}

// watchDrift says and notifies when an alarm begins or ends.
func (o *serving) watchDrift(models *repository.Repository, s *server.Server) {
	implied := o.notifying.queue != nil && !o.drifting.flag.Changed
	if !o.drifting.on && !implied {
		return
	}
	s.ShowDrift(drift.Watch(models, func(r drift.Report) {
		event, say := "drift_ended", o.own.Info
		if r.Alarm {
			event, say = "drift", o.own.Warn
		}
		say().Msg(r.String())
		if r.Why == "" {
			o.notifying.tell(event, r.Model, r.Version, r.String(), map[string]any{"rows": r.Rows, "columns": r.Moved()})
		}
	}))
}
