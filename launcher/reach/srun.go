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

// Srun starts gorun on nodes of the Slurm allocation that this process is in: one step, with
// one task a node, beside whatever else runs there. Slurm hands its standard input to all.
type Srun struct {
	Command []string // srun where empty
	Program string   // this gorun, which the nodes see under the same path
	Args    []string
	Environ []string // of srun and the tasks; nil for this process's
	// Component is the component of a heterogeneous job that the nodes belong to; 0 in any other job.
	Component int

	bounds bounds
}

// Start returns when gorun runs on all nodes and has its configuration, or says why it doesn't.
func (s Srun) Start(ctx context.Context, nodes []string, config []byte) (*Agent, error) {
	words := append([]string{}, s.Command...)
	if len(words) == 0 {
		words = []string{"srun"}
	}
	bounds := s.bounds.orDefault()
	within, cancel := context.WithTimeoutCause(ctx, bounds.ready, errors.New("srun takes too long"))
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

// slurm is a version of Slurm: 20.11 as 2011. The zero value is one that is not known.
type slurm int

// slurmOf asks srun for its version.
func slurmOf(ctx context.Context, srun []string) slurm {
	c := exec.CommandContext(ctx, srun[0], append(srun[1:len(srun):len(srun)], "--version")...)
	c.WaitDelay = time.Second
	said, err := c.Output()
	if err != nil { // what is wrong with it is said when it starts the agents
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

// options are for a step of one task a node. Whatever is not in a version's manual ends srun.
func (v slurm) options(nodes []string) []string {
	if v == 0 {
		v = 9999 // most likely newer than those that said it otherwise
	}
	options := []string{
		"--nodelist=" + strings.Join(nodes, ","), fmt.Sprintf("--nodes=%d", len(nodes)), fmt.Sprintf("--ntasks=%d", len(nodes)), "--ntasks-per-node=1",
		"--mpi=none", "--export=ALL",
		"--no-kill", "--kill-on-bad-exit=0", // the others go on without a node that is lost
		"--input=all", "--quiet",
	}
	if v >= 2011 { // before that steps share a node's resources anyway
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

// perNode are the variables by which srun learns what a job has asked for on each of its nodes.
var perNode = []string{"SLURM_MEM_PER_NODE", "SLURM_MEM_PER_CPU", "SLURM_MEM_PER_GPU", "SLURM_GPUS", "SLURM_GPUS_PER_NODE"}

// ofComponent returns the environment for a step on component n of a heterogeneous job. Variables
// without a suffix describe the first component, so the resources of component n take their place.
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
	return append(kept, own...) // the last value of a name counts
}

// perTask are the variables by which srun learns what a job has asked for each of its tasks.
var perTask = []string{"SLURM_CPUS_PER_TASK", "SRUN_CPUS_PER_TASK", "SLURM_TRES_PER_TASK", "SLURM_GPUS_PER_TASK", "SLURM_CPUS_PER_GPU"}

// split takes them out of srun's environment: the one task of a node starts all of its ranks, and
// needs all that the job has there. The ranks get them as ever.
func split(environ []string) (srun, tasks []string) {
	for _, kv := range environ {
		if name, _, _ := strings.Cut(kv, "="); slices.Contains(perTask, name) {
			tasks = append(tasks, kv)
		} else {
			srun = append(srun, kv)
		}
	}
	return srun, tasks
}
