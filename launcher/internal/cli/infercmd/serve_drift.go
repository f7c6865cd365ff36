package infercmd

import (
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// driftFlags holds the flag that enables drift detection.
type driftFlags struct {
	on   bool
	flag *pflag.Flag
}

func (d *driftFlags) flags(f *pflag.FlagSet) {
	f.BoolVar(&d.on, "drift", false, "detect drift of inputs and predictions from the bundle's baseline (default: on with --notify)")
	d.flag = f.Lookup("drift")
}

// watchDrift starts drift detection if it is enabled. It logs and sends a notification when an alarm starts or
// ends.
func (o *serveFlags) watchDrift(models *repository.Repository, s *server.Server) {
	implied := o.notifier.queue != nil && !o.drift.flag.Changed
	if !o.drift.on && !implied {
		return
	}
	s.ShowDrift(drift.Watch(models, func(r drift.Report) {
		event, say := "drift_ended", o.logger.Info
		if r.Alarm {
			event, say = "drift", o.logger.Warn
		}
		say().Msg(r.String())
		if r.Why == "" {
			o.notifier.send(event, r.Model, r.Version, r.String(), map[string]any{"rows": r.Rows, "columns": r.Moved()})
		}
	}))
}
