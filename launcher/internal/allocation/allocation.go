// Package allocation describes what a batch scheduler has granted to this process: nodes, cores, GPUs, time and
// warning signals. It supports Slurm, PBS, LSF and Grid Engine.
package allocation

import (
	"cmp"
	"io/fs"
	"slices"
	"strconv"
	"syscall"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
)

// A Description is a scheduler's allocation as this process may use it. Its Scheduler is "" outside an allocation.
type Description struct {
	// Allocation has the job's hosts or, in a task of srun, those of the task's step. A Grid Engine job without a
	// parallel environment lists no hosts.
	hosts.Allocation

	Cores map[string]int // the job's cores by host, where known
	GPUs  map[string]int // the job's GPUs by host, where known

	// Warnings are the signals other than SIGTERM with which the scheduler announces that it will kill the job.
	Warnings []syscall.Signal
	// Identity names the variables that identify the job. A login over ssh lacks them.
	Identity []string
	// Devices says which GPUs such a login may use, by host: their IDs, or the path of a file on that host.
	Devices map[string]string

	gpusPerNode bool // whether a Slurm step gets all of a node's GPUs without asking
}

// Sources are the inputs of Read.
type Sources struct {
	platform.Here
	Stat  func(path string) (fs.FileInfo, error)
	Query func(program string, args ...string) string // runs a scheduler's command, and returns "" if that fails
}

func (s Sources) get(name string) string {
	value, _ := envlist.Lookup(s.Environ)(name)
	return value
}

// count returns the value of a variable, or 0 if it is not a positive number.
func (s Sources) count(name string) int {
	n, _ := strconv.Atoi(s.get(name))
	return max(n, 0)
}

// with reads the allocation as if the given variables, NAME=VALUE, were set.
func (s Sources) with(variables ...string) (hosts.Allocation, error) {
	a, _, err := hosts.FromScheduler(envlist.Lookup(envlist.Merge(s.Environ, variables)), s.Read)
	return a, err
}

// Identify returns a Description that has only its Allocation. Unlike Read, it doesn't query the scheduler.
func Identify(s Sources) (d Description, err error) {
	if d.Allocation, err = s.with(); err != nil {
		return Description{}, err
	}
	if d.Scheduler == "" && s.get("SGE_ROOT") != "" && s.get("JOB_ID") != "" {
		d.Scheduler, d.Ranks = "SGE", s.count("NSLOTS")
	}
	return d, nil
}

// Read returns the allocation that this process runs in.
func Read(s Sources) (d Description, err error) {
	if d, err = Identify(s); err != nil {
		return Description{}, err
	}
	d.Cores, d.GPUs = map[string]int{}, map[string]int{}
	switch d.Scheduler {
	case "Slurm":
		err = d.readSlurm(s)
	case "PBS":
		d.Identity = []string{"PBS_JOBID", "PBS_JOBNAME", "PBS_O_WORKDIR", "PBS_ARRAY_INDEX", "PBS_ARRAYID"}
		d.readPBS(s)
	case "LSF":
		d.Identity = []string{"LSB_JOBID", "LSB_JOBNAME", "LSB_JOBINDEX"}
		d.Warnings = []syscall.Signal{syscall.SIGUSR2} // at the run limit
		if s.HasGPUs() {
			d.assignGPUs(lsfGPUs(s))
		}
	case "SGE":
		d.Identity = []string{"JOB_ID", "JOB_NAME", "SGE_TASK_ID"}
		d.Warnings = []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2} // at the limit s_rt, and with qsub -notify
		if s.HasGPUs() {
			d.assignGPUs(sgeGPUs(s))
		}
	}
	return d, err
}

// HostsFor returns the hosts for a job of the given number of ranks, where 0 means the default. A host normally has
// one slot per task. If those are too few, slots are added evenly: first for unused GPUs, and then for unused cores.
func (d Description) HostsFor(ranks int) []hosts.Host {
	all := slices.Clone(d.Hosts)
	for _, h := range all {
		ranks -= cmp.Or(h.Slots, ranks) // a host without a count reports its cores later
	}
	for _, limit := range []map[string]int{d.GPUs, d.Cores} {
		for grown := true; grown; {
			grown = false
			for i := range all {
				if ranks > 0 && all[i].Slots < limit[all[i].Name] {
					all[i].Slots++
					ranks--
					grown = true
				}
			}
		}
	}
	return all
}
