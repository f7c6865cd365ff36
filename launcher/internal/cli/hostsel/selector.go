// Package hostsel determines the hosts of a job and how the launcher starts processes on them. The hosts come from
// one of these sources:
//
//   - -H, --hostfile or --discovery-script: over ssh
//   - --join or --detach: through a cluster's agents, with --wait after a turn in its queue
//   - the allocation of a batch scheduler: with srun under Slurm, and otherwise over ssh
//   - a platform such as Kubernetes, or --nnodes: every node runs gorun, and the others connect to node 0
//
// Without any of them, the job runs on this host.
package hostsel

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/reach"
)

// A Selector chooses the hosts of one job. It reads the flags in a [cli.Env] and writes the result to its Options.
type Selector struct {
	env      *cli.Env
	perNode  string // --nproc-per-node as typed
	torchrun torchrunNodes

	granted allocation.Description // the batch scheduler's allocation
	mpi     platform.MPITask       // this process's place among the tasks of mpirun, if they form one job

	joinsNodes bool         // whether to rendezvous with the other nodes of a platform; see SelectAndSize
	idle       bool         // see Idle
	reserved   int          // number of free cluster slots that are reserved for queued jobs
	rendezvous *reach.Lobby // on node 0, the rendezvous listener for the other nodes
}

// New returns a Selector for the job that env describes.
func New(env *cli.Env) *Selector { return &Selector{env: env} }

// Idle reports whether this process must launch nothing, because another task, step or node was in charge of the job.
// Except under mpirun, Select and SelectAndSize then return only after the job has ended.
func (s *Selector) Idle() bool { return s.idle }

// SelectAndSize determines the hosts and the number of ranks for a user's program. Unlike Select, it also supports
// platforms that start gorun on every node, --only and the flags of torchrun. The caller must call DismissNodes
// afterward, even on error.
func (s *Selector) SelectAndSize(cmd *cobra.Command) (err error) {
	o := &s.env.Options
	s.joinsNodes = true
	if err := s.Select(cmd); err != nil || s.idle {
		return err
	}
	if o.Hosts, err = selectHosts(o.Hosts, s.env.Hosts.Only); err != nil {
		return err
	}
	if err := cmp.Or(s.checkNodes(), s.placePerNode(cmd)); err != nil {
		return err
	}
	if o.NP, err = s.env.NumRanks(cmd); err != nil {
		return err
	}
	return s.CheckReserved(o.NP)
}

// JobAgentArgs returns the arguments that start gorun as a job agent, the process that runs one job's ranks on a host.
func JobAgentArgs() []string { return []string{"agent", "--job"} }

// Select determines the job's hosts from the flags, or from the scheduler allocation in which gorun is running.
func (s *Selector) Select(cmd *cobra.Command) (err error) {
	s.env.Options.BindSet = cmd.Flags().Changed("bind")
	w := &s.env.Hosts
	if s.env.Options.Hosts, err = w.Listed(); err != nil {
		return err
	}
	if !s.env.Options.Detach {
		named := len(s.env.Options.Hosts) > 0 || w.Script != "" || len(w.Join) > 0
		if err := s.enterAllocation(cmd.Context(), named); err != nil || s.idle {
			return err
		}
	}
	if w.Script != "" {
		s.env.Listen()
		if s.env.Options.Hosts, err = launcher.Discover(w.Script, s.env.Signals); err != nil {
			return err
		}
	}
	switch {
	case s.env.Options.Detach && len(s.env.Options.Hosts) > 0:
		return launcher.Usage("--detach cannot be combined with -H or --hostfile: a detached job needs hosts that run gorun agent")
	case len(w.Join) > 0, s.env.Options.Detach:
		return s.useAgents(cmd.Context())
	case len(s.env.Options.On) > 0:
		return launcher.Usage("--on " + s.env.Options.On[0] + ": requires a cluster; name one of its agents with --join")
	case w.Wait > 0:
		return launcher.Usage("--wait: requires a cluster; name one of its agents with --join")
	case len(s.env.Options.Hosts) == 0:
		return s.useAllocation(cmd)
	}
	return s.useSSH()
}

// requireSameVersion makes the job verify that all hosts run this exact gorun executable.
func (s *Selector) requireSameVersion() (err error) {
	s.env.Options.Version, err = cli.FullVersion()
	return err
}
