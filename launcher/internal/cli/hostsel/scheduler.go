package hostsel

import (
	"context"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
)

// launcherVariable holds the ID of the Slurm job in which a gorun process has taken its place as a launcher. The gorun
// processes that it starts inherit the variables of a Slurm task, but must not act as that task.
const launcherVariable = "GORUN_LAUNCHER"

// enterAllocation reads the allocation of the batch scheduler, if any, and decides which process launches the job. It
// sets s.idle unless that is this one. named reports whether flags name the hosts: each task then runs its own job.
func (s *Selector) enterAllocation(ctx context.Context, named bool) (err error) {
	from := allocation.System(ctx, os.Environ())
	if s.granted, err = allocation.Read(from); err != nil && !named && !inRank() { // a rank may have only the job's Identity
		return launcher.Usage(err.Error() + ", or this one alone with -H localhost:N")
	}
	s.env.Options.Warnings = s.granted.Warnings
	s.env.Options.Granted = s.granted.GrantedCores(from)
	if inRank() {
		return nil
	}
	mpi := platform.FindMPITask(from.Environ)
	if !named && mpi.Tasks > 0 && (len(s.granted.Hosts) > 0 || mpi.OneHost && !s.nodesGiven(from.Here)) {
		s.mpi = mpi
		defer leaveMPI()
	}
	slurm := s.granted.Scheduler == "Slurm"
	if slurm && os.Getenv(launcherVariable) == s.granted.JobID {
		return nil
	}
	if !named {
		s.chooseLauncher(ctx, from)
	}
	if s.idle || !slurm {
		return nil
	}
	if err := os.Setenv(launcherVariable, s.granted.JobID); err != nil {
		return err
	}
	c := s.granted.Confinement(from, os.Getpid())
	if named && c.HiddenGPUs { // they belong to the other tasks' jobs
		c.HiddenGPUs, c.SharedNode = false, true
	}
	return s.moveToStep(ctx, c)
}

// RestrictGPUs limits a job agent's ranks to the GPUs that the scheduler has assigned on this host, unless the login
// has done so. devices is the value of the agent's --job-gpus.
func RestrictGPUs(devices string) {
	visible, assigned := allocation.VisibleDevices(devices, os.ReadFile)
	if _, set := os.LookupEnv("CUDA_VISIBLE_DEVICES"); assigned && !set {
		_ = os.Setenv("CUDA_VISIBLE_DEVICES", visible) // the name is valid
	}
}

// inRank reports whether a rank has started this process, for a nested job.
func inRank() bool {
	_, rank := os.LookupEnv("GORUN_JOB")
	return rank
}

// nodesGiven reports whether GORUN_NODES, --nnodes or a multi-node platform says how the processes form a job.
func (s *Selector) nodesGiven(here platform.Here) bool {
	nodes, err := platform.Find(here)
	return err != nil || nodes.Count > 1 || os.Getenv("GORUN_NODES") != "" || s.torchrun.master != ""
}

// useAllocation takes the job's hosts from the batch scheduler allocation (such as Slurm's) that this process runs in.
// Outside an allocation, it looks for the nodes of a platform such as Kubernetes.
func (s *Selector) useAllocation(cmd *cobra.Command) error {
	a, o := s.granted, &s.env.Options
	if len(a.Hosts) == 0 {
		return s.useThisHost(cmd)
	}
	if s.mpi.Tasks > 1 && !cmd.Flags().Changed("np") {
		o.NP, o.Spread = s.mpi.Tasks, !s.mpi.OneHost || o.Spread
	}
	o.Hosts, o.HostsFrom, o.JobID = a.HostsFor(s.wantedRanks(cmd)), a.Source(), jobName(a.JobID)
	if a.Self != "" {
		o.Host = a.Self
	}
	if a.Scheduler == "Slurm" {
		return s.useSrun()
	}
	o.Forward = slices.Concat(a.Identity, o.Forward)
	if err := s.warnOfUnknownGPUs(cmd.Context()); err != nil {
		return err
	}
	return s.useSSH()
}

// warnOfUnknownGPUs warns if a job with GPUs has hosts on which its ranks may use those of other jobs. The job still
// runs, because it may have whole hosts, or the site may confine logins.
func (s *Selector) warnOfUnknownGPUs(ctx context.Context) error {
	unknown := s.granted.UnknownGPUs()
	usesGPUs := s.wantsGPUPerRank() || allocation.System(ctx, os.Environ()).HasGPUs()
	if len(unknown) == 0 || !usesGPUs {
		return nil
	}
	log, err := s.env.Logger()
	if err != nil {
		return err
	}
	log.Warn().Msgf("warning: %s doesn't say which GPUs the job has on %s, so ranks there may use those of other jobs: request whole hosts",
		s.granted.Scheduler, strings.Join(unknown, ", "))
	return nil
}

// useThisHost runs the job on this host, and on the other nodes of a platform if there are any.
func (s *Selector) useThisHost(cmd *cobra.Command) (err error) {
	switch {
	case inRank():
		return nil
	case s.joinsNodes:
		err = s.usePlatform(cmd)
	default:
		err = checkSingleNode("run gorun agent on each host and gorun --join HOST on one")
	}
	switch o := &s.env.Options; {
	case len(o.Hosts) > 0 || cmd.Flags().Changed("np"):
	case s.mpi.Tasks > 1:
		o.NP = s.mpi.Tasks
	case o.NP == 0:
		o.NP = s.granted.Ranks
	}
	return err
}

// wantsGPUPerRank reports whether the flags amount to --device cuda.
func (s *Selector) wantsGPUPerRank() bool {
	o := &s.env.Options
	return o.Device == "cuda" || o.RequireGPU && (o.Device == "" || o.Device == "auto")
}

// wantedRanks returns the number of slots that the flags need, or 0 if the allocation decides.
func (s *Selector) wantedRanks(cmd *cobra.Command) int {
	o := &s.env.Options
	if cmd.Flags().Changed("np") {
		ranks, _ := launcher.ParseRanks(s.env.Ranks) // the command reports a malformed number
		return max(ranks, o.MaxNP)
	}
	gpus := 0
	if s.wantsGPUPerRank() && s.granted.Ranks == 0 { // no task count was requested
		for _, h := range s.granted.Hosts {
			gpus += s.granted.GPUs[h.Name]
		}
	}
	return max(o.NP, o.MinNP, gpus)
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
