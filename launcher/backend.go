package launcher

import "github.com/gorun-ml/gorun/internal/control"

// Values of Options.Backend.
const (
	backendScript = "script" // the torch.distributed backend that the script asks for
	backendGorun  = control.BackendGorun
)

// Backends returns the valid values of Options.Backend.
func Backends() []string { return []string{backendScript, backendGorun} }

// scriptVariables returns the environment variables that tell gorun's Python package how to treat a PyTorch script.
// Unused ones are set to "", so that a rank doesn't inherit them. spare is as in job.Start.
func (l *launch) scriptVariables(spare bool) []string {
	var backend, gang, standby string
	switch {
	case l.Backend == backendGorun:
		backend = backendGorun
	case l.Backend == "" && !l.Gang && !l.elastic() && l.needsSteps(): // a script that recovers can't be resized
		backend = control.BackendAuto
	}
	if l.Gang {
		gang = "true"
	}
	if spare {
		standby = control.StandbySpare
	}
	return []string{control.BackendVariable + "=" + backend, "GORUN_GANG=" + gang, control.StandbyVariable + "=" + standby}
}

// needsSteps reports whether the job has a flag that works only if the ranks report their steps.
func (o *Options) needsSteps() bool {
	return o.Spares > 0 || o.Checkpoint.Dir != "" || o.Metrics != "" || o.Views.Listen != "" || o.Views.TensorBoard != "" ||
		o.Guards.MaxSteps > 0 || o.Guards.StopAfter > 0 || o.Guards.Benchmark
}

// checkBackend rejects --backend gorun for a Go program, which must have been built. For a Python script, each
// host's agent checks that gorun's package is installed.
func (l *launch) checkBackend() error {
	if l.Backend == backendGorun && (l.bin.Source || l.Own) {
		return refuse("--backend gorun: selects the torch.distributed backend of a Python script, but %s is a Go program: remove the flag", l.Program)
	}
	return nil
}
