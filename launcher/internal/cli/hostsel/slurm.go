package hostsel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/affinity"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/handover"
	"github.com/gorun-ml/gorun/launcher/reach"
	"github.com/gorun-ml/gorun/launcher/words"
)

// startStep runs gorun with args on nodes of one [allocation.Request] group, with all of the job's resources there.
func (s *Selector) startStep(ctx context.Context, nodes, args []string, config []byte) (launcher.Booted, error) {
	self, err := cli.Executable()
	if err != nil {
		return nil, err
	}
	srun := reach.Srun{
		Command: append([]string{"srun"}, s.granted.Requests()[nodes[0]].Options...),
		Program: self, Args: args, Environ: os.Environ(), Component: s.granted.Components[nodes[0]],
	}
	a, err := srun.Start(ctx, nodes, config)
	if err != nil {
		return nil, err
	}
	return a, nil
}

// useSrun configures the job to start its agents with srun.
func (s *Selector) useSrun() error {
	groups := map[string]int{}
	for name, r := range s.granted.Requests() {
		groups[name] = r.Group
	}
	s.env.Options.Reach = launcher.Reach{Components: groups, All: func(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
		return s.startStep(ctx, names, JobAgentArgs(), config)
	}}
	return s.requireSameVersion()
}

// ProxyFlag is the only argument of the gorun process that runs a launcher in a Slurm step. See ServeProxy.
const ProxyFlag = "--launcher-step"

// relayed lists the signals that a launcher handles, besides those of [cli.Env.Listen].
var relayed = []os.Signal{syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// gpuVariables lists the variables with which Slurm assigns GPUs to a task.
var gpuVariables = []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL", "ZE_AFFINITY_MASK", "SLURM_STEP_GPUS"}

// ServeProxy runs the command of the gorun process that started this one, and returns an exit status.
func ServeProxy(env *cli.Env) int {
	env.Listen(relayed...)
	if err := handover.Serve(os.Stdin, func() { fmt.Println(reach.Ready) }, env.Signals); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return control.StatusTemporary
	}
	return 0
}

// moveToStep runs this command again in a Slurm step of its own if it is confined where it is. It then returns after
// that command, with s.idle and the exit status set. If the move is impossible, it warns, and the job runs here.
func (s *Selector) moveToStep(ctx context.Context, c allocation.Confinement) error {
	interactive := term.IsTerminal(int(os.Stdin.Fd())) // such a shell survives SIGTERM, and needs job control
	if !c.HiddenGPUs && (!c.UnderShell || interactive) {
		return nil
	}
	log, err := s.env.Logger()
	if err != nil {
		return err
	}
	moved, err := s.startLauncher(ctx, c)
	if err != nil {
		effect := "ranks get no time to save when Slurm ends the job: start gorun with exec"
		if c.HiddenGPUs {
			effect = "this node's ranks share the GPUs of one task: request GPUs per node, with --gres"
		}
		log.Warn().Msgf("warning: gorun can't move to its own Slurm step (%s), so %s", words.Line(err.Error()), effect)
		return nil
	}
	s.idle = true
	s.env.Listen(relayed...)
	if s.env.Status, err = moved.Wait(s.env.Signals); err != nil {
		return &launcher.Refusal{Status: control.StatusTemporary, Text: "the Slurm step of the launcher was killed: " + err.Error()}
	}
	return nil
}

func (s *Selector) startLauncher(ctx context.Context, c allocation.Confinement) (*handover.Process, error) {
	if c.SharedNode {
		return nil, errors.New("this step has only some of the job's GPUs on the node")
	}
	if slices.ContainsFunc(os.Args, func(arg string) bool { return strings.Contains(arg, "/dev/fd/") }) {
		return nil, errors.New("an argument names a file descriptor of this process")
	}
	self, err := cli.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	command := handover.Command{Path: self, Args: os.Args, Dir: dir, Environ: os.Environ(), CPUs: affinity.Of(0)}
	if c.HiddenGPUs {
		command.Adopt = gpuVariables
	}
	return handover.Start(command, [3]*os.File{os.Stdin, os.Stdout, os.Stderr}, func(config []byte) (io.Closer, error) {
		return s.startStep(ctx, []string{s.granted.Self}, []string{ProxyFlag}, config)
	})
}
