package allocation

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// readSlurm adds the job's cores and GPUs, and narrows the hosts to those of this process's step.
func (d *Description) readSlurm(s Sources) error {
	// Without task counts, a node has one slot per CPU.
	noTasks := []string{"SLURM_TASKS_PER_NODE="}
	for _, n := range slices.Compact(slices.Sorted(maps.Values(d.Components))) {
		noTasks = append(noTasks, "SLURM_TASKS_PER_NODE_HET_GROUP_"+strconv.Itoa(n)+"=")
	}
	byCPU, _ := s.with(noTasks...) // on error, the cores stay unknown
	for _, h := range byCPU.Hosts {
		d.Cores[h.Name] = h.Slots
	}
	if slices.ContainsFunc(s.Environ, mentionsGPUs.MatchString) || d.Components != nil {
		d.readGPUs(s.Query("scontrol", "--details", "show", "job", d.JobID))
	}
	nodes, tasks := s.get("SLURM_STEP_NODELIST"), s.get("SLURM_STEP_TASKS_PER_NODE")
	if nodes == "" || tasks == "" || d.Components != nil || !platform.InStep(s.Here) {
		return nil
	}
	step, err := s.with("SLURM_JOB_NODELIST="+nodes, "SLURM_TASKS_PER_NODE="+tasks)
	d.Hosts = step.Hosts
	return err
}

var (
	mentionsGPUs = regexp.MustCompile(`^SLURM_\w*GPU`)
	// These match the output of scontrol --details show job, which has lines such as
	//
	//	Nodes=n[1-2] CPU_IDs=0-7 Mem=0 GRES=gpu:a100:2(IDX:0-1)
	//	TresPerTask=gres:gpu:1
	jobRecord    = regexp.MustCompile(`(?m)^JobId=`)
	nodeDetails  = regexp.MustCompile(`(?m)^\s+Nodes=(\S+) CPU_IDs=.* GRES=(\S*)`)
	gpuCount     = regexp.MustCompile(`(?:^|,)gpu(?::[^:,(]+)?(?::|\(CNT:)(\d+)`)
	otherRequest = regexp.MustCompile(`TresPer(Job|Task|Socket)=\S*gpu`)
)

// readGPUs reads each node's number of GPUs from Slurm's description of the job.
func (d *Description) readGPUs(details string) {
	d.gpusPerNode = true
	for _, record := range jobRecord.Split(details, -1) {
		if d.Components == nil && !strings.HasPrefix(record, d.JobID+" ") {
			continue // another task of the same array
		}
		d.gpusPerNode = d.gpusPerNode && !otherRequest.MatchString(record)
		for _, line := range nodeDetails.FindAllStringSubmatch(record, -1) {
			gpus := 0
			for _, kind := range gpuCount.FindAllStringSubmatch(line[2], -1) {
				n, _ := strconv.Atoi(kind[1]) // digits
				gpus += n
			}
			names, _ := hosts.ExpandNodes(line[1]) // on error, their GPUs stay unknown
			for _, name := range names {
				if _, known := d.GPUs[name]; !known { // as for Components, a node's first component counts
					d.GPUs[name] = gpus
				}
			}
		}
	}
}

// A Request says how srun starts one task on a node so that the task gets all of the job's GPUs there.
type Request struct {
	Group   int      // nodes of the same group can share a job step
	Options []string // for srun
}

// Requests returns the Request for each host of a Slurm allocation.
//
// A step that asks for no GPUs inherits the job's request, which is right only if that is per node. Slurm refuses a
// per-node request above the job's smallest count, and doesn't fill all nodes of a step that asks for a total. A
// node with more GPUs than others therefore needs a step of its own.
func (d Description) Requests() map[string]Request {
	fewest := map[int]int{} // by component
	for name, gpus := range d.GPUs {
		if n, found := fewest[d.Components[name]]; !found || gpus < n {
			fewest[d.Components[name]] = gpus
		}
	}
	requests := map[string]Request{}
	for i, h := range d.Hosts {
		r := Request{Group: d.Components[h.Name]}
		switch gpus, known := d.GPUs[h.Name]; {
		case !known || d.gpusPerNode:
		case gpus == 0:
			r.Options = []string{"--gres=none"}
		case gpus == fewest[r.Group]:
			r.Options = []string{"--gres=gpu:" + strconv.Itoa(gpus)}
		default:
			r = Request{Group: -1 - i, Options: []string{"--gpus=" + strconv.Itoa(gpus)}}
		}
		requests[h.Name] = r
	}
	return requests
}
