package cli

import (
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// Launch runs the job that e.Options describes, and sets e.Status to its exit status.
func (e *Env) Launch() error {
	o := &e.Options
	o.Environ = os.Environ()
	if err := o.Inherit(os.LookupEnv); err != nil {
		return err
	}
	o.Runtime, o.State = steer.RuntimeFolder(os.LookupEnv), journal.StateFolder(os.LookupEnv)
	o.User, o.AddVersion = JobOwner(), e.AddVersion
	o.Stdout, o.Stderr = os.Stdout, os.Stderr
	e.Listen(syscall.SIGQUIT) // Go's default would kill the ranks without a checkpoint
	e.Status = launcher.Run(*o, e.Signals)
	return nil
}

// NumRanks returns the requested number of ranks, or 0 for all slots of the selected hosts.
func (e *Env) NumRanks(cmd *cobra.Command) (int, error) {
	if e.Options.NP > 0 {
		return e.Options.NP, nil // already determined by the platform's nodes or --nproc-per-node
	}
	if len(e.Options.Hosts) > 0 && !cmd.Flags().Changed("np") {
		return 0, nil // use all slots of the hosts
	}
	if !cmd.Flags().Changed("np") {
		return launcher.Processors(), nil
	}
	return launcher.ParseRanks(e.Ranks)
}

// Prebuild compiles a program once, for a command that runs it in many jobs.
func (e *Env) Prebuild(program string) (path string, remove func(), err error) {
	o := launcher.Options{Program: program, Device: e.Options.Device, RequireGPU: e.Options.RequireGPU, Environ: os.Environ(), Stderr: os.Stderr}
	if err := o.Inherit(os.LookupEnv); err != nil {
		return "", nil, err
	}
	return launcher.Prebuild(o, e.Signals)
}

// Places returns the default paths, such as the checkpoint directory, that a platform such as SageMaker provides to
// this process. It returns none inside a rank, because they do not apply to a nested job.
func Places() (platform.Places, error) {
	if _, rank := os.LookupEnv("GORUN_JOB"); rank {
		return platform.Places{}, nil
	}
	return platform.OwnPlaces()
}
