package allocation

import (
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/platform"
)

// StepCPUs returns the CPUs to which Slurm has bound this node's tasks of the current step, or nil if it has not.
func StepCPUs(s Sources) (cpus []int) {
	for item := range strings.SplitSeq(s.get("SLURM_CPU_BIND_LIST"), ",") {
		switch s.get("SLURM_CPU_BIND_TYPE") {
		case "map_cpu:":
			if cpu, err := strconv.ParseUint(item, 0, 16); err == nil {
				cpus = append(cpus, int(cpu))
			}
		case "mask_cpu:":
			mask, ok := new(big.Int).SetString(strings.TrimPrefix(item, "0x"), 16)
			for cpu := 0; ok && cpu < mask.BitLen(); cpu++ {
				if mask.Bit(cpu) == 1 {
					cpus = append(cpus, cpu)
				}
			}
		}
	}
	slices.Sort(cpus)
	return slices.Compact(cpus)
}

// A Confinement lists the ways in which a process's place in a Slurm job hinders a launcher. A new job step on the
// same node has none of them.
type Confinement struct {
	// UnderShell means that the process is not a task, but was started by one, such as a batch script's shell. Slurm
	// sends SIGTERM only to the task, and kills the task's children as soon as it exits.
	UnderShell bool
	// HiddenGPUs means that the other tasks on this node have GPUs that this process can't use.
	HiddenGPUs bool
	// SharedNode means that the step has only some of the job's GPUs on this node. A new step might get others.
	SharedNode bool
}

// byParents matches the only configuration in which Slurm signals a task's children and lets them outlive it.
var byParents = regexp.MustCompile(`ProctrackType\s*= proctrack/linuxproc`)

// Confinement describes the process with the given PID, whose environment is in s.
func (d Description) Confinement(s Sources, pid int) (c Confinement) {
	task := s.count("SLURM_TASK_PID")
	if d.Scheduler != "Slurm" || d.Self == "" || task == 0 { // not on a node, as under salloc
		return c
	}
	if task != pid {
		config := s.Query("scontrol", "show", "config")
		c.UnderShell = config != "" && !byParents.MatchString(config)
	}
	if !platform.InStep(s.Here) {
		return c
	}
	own := len(strings.FieldsFunc(s.get("SLURM_STEP_GPUS"), func(r rune) bool { return r == ',' }))
	step := max(own, s.count("SLURM_GPUS_ON_NODE"))
	for _, h := range d.Hosts {
		if h.Name == d.Self {
			step = max(step, h.Slots*s.count("SLURM_GPUS_PER_TASK"))
		}
	}
	c.HiddenGPUs, c.SharedNode = own < step, step < d.GPUs[d.Self]
	return c
}
