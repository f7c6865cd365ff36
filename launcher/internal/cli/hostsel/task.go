package hostsel

import (
	"context"
	"os"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/internal/sys/affinity"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// srun, mpirun and mpiexec run the same command as several tasks: srun -n 8 gorun train.go. One task launches the
// job on all nodes, with the cores of all tasks on its own node.

// chooseLauncher sets s.idle if another task launches the job. Under srun, it then returns only after that job.
func (s *Selector) chooseLauncher(ctx context.Context, from allocation.Sources) {
	if s.mpi.Tasks > 0 {
		s.idle = s.mpi.Task > 0
		if !s.idle {
			extendCPUs(affinity.Of(platform.MPILauncher(from.Here)))
		}
		return
	}
	step, err := platform.FindStep(from.Here)
	switch {
	case err != nil: // the tasks can't find each other
		s.idle = s.granted.Task > 0
	case step.Tasks == 0:
	case step.Listens:
		extendCPUs(allocation.StepCPUs(from))
		s.env.KeepOpen(holdTasks(step))
	default:
		s.idle = true
		s.env.Listen()
		ctx, done := s.untilSignal(ctx)
		defer done()
		awaitLauncher(ctx, step)
	}
}

// extendCPUs adds cpus to those that this process may use. If any is new, it executes gorun again, because the Go
// runtime counts its CPUs at startup.
func extendCPUs(cpus []int) {
	own := affinity.Of(0)
	affinity.With(append(cpus, own...), func() {
		if self, err := cli.Executable(); err == nil && len(affinity.Of(0)) > len(own) {
			_ = syscall.Exec(self, os.Args, os.Environ()) // on failure, the job runs on fewer cores
		}
	})
}

// leaveMPI removes the variables by which every rank would take itself for mpirun's first task.
func leaveMPI() {
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); platform.IsMPITaskVariable(name) {
			_ = os.Unsetenv(name) // the name is valid
		}
	}
}
