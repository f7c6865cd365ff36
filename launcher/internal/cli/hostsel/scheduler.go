package hostsel

import (
	"context"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/reach"
)

// allocation takes the job's hosts from the batch scheduler allocation (such as Slurm's) that this process runs in.
// Outside an allocation, it looks for the nodes of a platform such as Kubernetes.
func (s *Selector) allocation(cmd *cobra.Command) error {
	a, found, err := hosts.FromScheduler(os.LookupEnv, os.ReadFile)
	_, rank := os.LookupEnv("GORUN_JOB") // a rank is starting a nested job
	switch {
	case err != nil:
		return launcher.Usage(err.Error() + ", or this one alone with -H localhost:N")
	case !found && !rank && s.joinsNodes:
		return s.usePlatform(cmd)
	case !found && !rank:
		return checkSingleNode("run gorun agent on each host and gorun --join HOST on one")
	case !found || len(a.Hosts) == 0:
		return nil
	}
	if a.Tasks > 0 && !rank {
		if a.Task > 0 {
			s.idle = true
			waitForTask()
			return nil
		}
		exitPipe, err := releaseTasksOnExit(a.Step)
		if err != nil {
			return launcher.Usage(err.Error())
		}
		s.env.KeepOpen(exitPipe)
	}
	o := &s.env.Options
	o.Hosts, o.HostsFrom, o.JobID = a.Hosts, a.Source(), jobName(a.JobID)
	if a.Self != "" {
		o.Host = a.Self
	}
	if a.Scheduler != "Slurm" {
		return s.useSSH()
	}
	self, err := cli.Executable()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	srun := reach.Srun{Program: self, Args: JobAgentArgs(), Environ: os.Environ()}
	o.Reach = launcher.Reach{Components: a.Components, All: func(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
		srun := srun
		srun.Component = a.Components[names[0]]
		a, err := srun.Start(ctx, names, config)
		if err != nil {
			return nil, err
		}
		return a, nil
	}}
	return s.requireSameVersion()
}

// checkSingleNode returns a usage error, which suggests remedy, if the environment shows that a platform has
// started other nodes for the same job. Without this check, every node would train independently and report
// success.
func checkSingleNode(remedy string) error {
	p, found := platform.Promised(os.Environ(), os.ReadFile)
	switch {
	case !found:
		return nil
	case p.Variable == platform.Ranked:
		return launcher.Usage(p.String() + ": run the program without gorun, since it finds its peers by RANK, " +
			"or train on this host alone with -H localhost:N")
	}
	return launcher.Usage(p.String() + ": " + remedy + ", or train on this host alone with -H localhost:N")
}

// jobName converts a scheduler's job ID for use in a job name: 12345[7].head.example becomes 12345-7.
func jobName(id string) string {
	id, _, _ = strings.Cut(id, ".")
	id = strings.Trim(strings.Map(func(r rune) rune {
		if r < 128 && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
			return r
		}
		return '-'
	}, id), "-")
	return id[:min(len(id), 32)]
}
