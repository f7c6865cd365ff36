package reach

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Srun starts gorun on nodes of this process's Slurm allocation. It runs one job step with one task per node,
// alongside any other steps. Slurm broadcasts standard input to all tasks.
type Srun struct {
	Command []string // defaults to srun
	Program string   // path of this gorun binary, which must be the same on all nodes
	Args    []string
	Environ []string // environment of srun and its tasks; nil inherits this process's
	// Component is the component of a heterogeneous job that the nodes belong to; 0 in any other job.
	Component int

	bounds timeouts
}

// Start starts gorun on all nodes, and returns once every node has received config and is ready.
func (s Srun) Start(ctx context.Context, nodes []string, config []byte) (*Agent, error) {
	words := append([]string{}, s.Command...)
	if len(words) == 0 {
		words = []string{"srun"}
	}
	bounds := s.bounds.orDefault()
	within, cancel := context.WithTimeoutCause(ctx, bounds.ready, errors.New("srun timed out"))
	defer cancel()
	version := slurmOf(within, words)
	words = slices.Concat(words, version.options(nodes), version.component(s.Component), []string{"--"})
	environ, tasks := split(ofComponent(s.Environ, s.Component))
	if len(tasks) > 0 {
		words = append(append(words, "env"), tasks...)
	}
	a, err := start(strings.Join(nodes, ","), append(append(words, s.Program), s.Args...), environ, bounds.leave)
	if err != nil {
		return nil, err
	}
	if err := a.within(within, func() error { return a.serve(config, len(nodes)) }); err != nil {
		return nil, err
	}
	a.watch()
	return a, nil
}

// slurm is a Slurm version, such as 2011 for 20.11. Zero means unknown.
type slurm int

// slurmOf asks srun for its version.
func slurmOf(ctx context.Context, srun []string) slurm {
	c := exec.CommandContext(ctx, srun[0], append(srun[1:len(srun):len(srun)], "--version")...)
	c.WaitDelay = time.Second
	said, err := c.Output()
	if err != nil { // starting the agents will report the problem
		return 0
	}
	return parseSlurm(string(said))
}

// parseSlurm reads "slurm 20.11.9", or "slurm-wlm 22.05.8" as in Debian.
func parseSlurm(said string) slurm {
	var name string
	var year, month int
	if _, err := fmt.Sscanf(said, "%s %d.%d", &name, &year, &month); err != nil {
		return 0
	}
	return slurm(100*year + month)
}

// options returns the srun options for a step with one task per node. They depend on the version, because srun
// fails on unknown options.
func (v slurm) options(nodes []string) []string {
	if v == 0 {
		v = 9999 // an unrecognized version is most likely a newer one
	}
	options := []string{
		"--nodelist=" + strings.Join(nodes, ","), fmt.Sprintf("--nodes=%d", len(nodes)), fmt.Sprintf("--ntasks=%d", len(nodes)), "--ntasks-per-node=1",
		"--mpi=none", "--export=ALL",
		"--no-kill", "--kill-on-bad-exit=0", "--wait=0", // keep the other tasks running if a node is lost
		"--mem=0", // all of the job's memory on each node
		"--input=all", "--quiet",
	}
	if v >= 2011 { // in older versions, steps always share a node's resources
		options = append(options, "--overlap")
	}
	if v < 1711 {
		return append(options, "--cpu_bind=none")
	}
	return append(options, "--cpu-bind=none")
}

// component returns the option that selects a component of a heterogeneous job. The first is srun's default.
func (v slurm) component(n int) []string {
	switch {
	case n == 0:
		return nil
	case v != 0 && v < 2002:
		return []string{fmt.Sprintf("--pack-group=%d", n)}
	}
	return []string{fmt.Sprintf("--het-group=%d", n)}
}

// perNode lists the variables from which srun reads a job's per-node resource requests.
var perNode = []string{"SLURM_MEM_PER_NODE", "SLURM_MEM_PER_CPU", "SLURM_MEM_PER_GPU", "SLURM_GPUS", "SLURM_GPUS_PER_NODE"}

// ofComponent returns the environment for a Slurm job step on component n of a heterogeneous job. Slurm gives each
// component's resource variables a suffix, such as _HET_GROUP_1, and the variables without a suffix describe
// component 0. ofComponent replaces the latter with the values for component n.
func ofComponent(environ []string, n int) []string {
	var kept, own []string
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		base, component, suffixed := strings.Cut(strings.Replace(name, "_PACK_GROUP_", "_HET_GROUP_", 1), "_HET_GROUP_")
		switch {
		case !slices.Contains(perTask, base) && !slices.Contains(perNode, base), !suffixed && n == 0:
			kept = append(kept, kv)
		case component == strconv.Itoa(n):
			own = append(own, base+"="+value)
		}
	}
	return append(kept, own...) // the last value of a variable wins
}

// perTask lists the variables from which srun reads a job's per-task resource requests.
var perTask = []string{"SLURM_CPUS_PER_TASK", "SRUN_CPUS_PER_TASK", "SLURM_TRES_PER_TASK", "SLURM_GPUS_PER_TASK", "SLURM_CPUS_PER_GPU"}

// layout lists the other variables from which srun reads how to divide a job's resources among tasks.
var layout = []string{
	"SLURM_NTASKS_PER_GPU", "SLURM_NTASKS_PER_TRES", "SLURM_NTASKS_PER_CORE", "SLURM_NTASKS_PER_SOCKET", "SLURM_GPUS_PER_SOCKET",
	"SLURM_GPU_BIND", "SLURM_TRES_BIND", "SLURM_DISTRIBUTION", "SLURM_HOSTFILE", "SLURM_EXACT", "SLURM_EXCLUSIVE",
}

// split separates Slurm's resource variables from the rest of environ. srun must not see them, because a node's
// single task starts all of that node's ranks and needs all of the job's resources there. Some may also be left over
// from the job that submitted this one. They are returned as tasks, so that the ranks still receive them.
func split(environ []string) (srun, tasks []string) {
	hidden := slices.Concat(perTask, perNode, layout)
	for _, kv := range environ {
		if name, _, _ := strings.Cut(kv, "="); slices.Contains(hidden, name) {
			tasks = append(tasks, kv)
		} else {
			srun = append(srun, kv)
		}
	}
	return srun, tasks
}
