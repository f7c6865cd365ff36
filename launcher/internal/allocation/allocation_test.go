package allocation

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/platform"
)

// sources returns an environment in which scontrol prints the given text. Process 50 is a batch script.
func sources(environ, scontrol string) Sources {
	files := map[string]string{
		"nodes": "n1\nn2\n", "sge": "n1 2 all.q UNDEFINED\n",
		"/proc/50/stat": "50 (sh) S 49", "/proc/49/cmdline": "slurmstepd: [7.batch]",
	}
	read := func(path string) ([]byte, error) {
		if text, found := files[path]; found {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	}
	return Sources{
		Here:  platform.Here{Environ: strings.Fields(environ), Read: read},
		Query: func(string, ...string) string { return scontrol },
	}
}

func mustRead(t *testing.T, s Sources) Description {
	t.Helper()
	d, err := Read(s)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

const (
	job  = "SLURM_JOB_ID=7 SLURM_JOB_NODELIST=n[1-3] SLURM_TASKS_PER_NODE=1(x3) SLURM_JOB_CPUS_PER_NODE=4(x3) SLURM_JOB_GPUS=0 "
	step = job + "SLURM_STEP_ID=0 SLURM_STEP_NODELIST=n2 SLURM_STEP_TASKS_PER_NODE=2 SLURMD_NODENAME=n2 "
	// details has another array task's record first.
	details = `JobId=8 JobName=a
     Nodes=n1 CPU_IDs=4 Mem=0 GRES=gpu:5(IDX:1-5)
JobId=7 JobName=a
     Nodes=n[1,3] CPU_IDs=0-3 Mem=0 GRES=gpu:2080:1(IDX:0)
     Nodes=n2 CPU_IDs=0-3 Mem=0 GRES=nic:1(IDX:0),gpu:2(IDX:0,3)
`
)

func TestHostsFor(t *testing.T) {
	for _, c := range []struct {
		name, environ string
		ranks         int
		want          string
	}{
		{"one slot per task", job, 0, "[n1:1 n2:1 n3:1]"},
		{"GPUs first", job, 4, "[n1:1 n2:2 n3:1]"},
		{"no more than the cores", job, 99, "[n1:4 n2:4 n3:4]"},
		{"a step", step, 0, "[n2:2]"},
		{"a script submitted from a step", step + "SLURM_TASK_PID=50", 0, "[n1:1 n2:1 n3:1]"},
		{"the shell of salloc", step + "SLURM_STEP_ID=4294967290", 0, "[n1:1 n2:1 n3:1]"},
		{"a chunk of PBS", "PBS_NODEFILE=nodes NCPUS=3", 9, "[n1:3 n2:3]"},
	} {
		if got := fmt.Sprint(mustRead(t, sources(c.environ, details)).HostsFor(c.ranks)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestWarnings(t *testing.T) {
	for environ, want := range map[string]int{
		"": 0, job: 0, "PBS_NODEFILE=nodes": 0, "SGE_ROOT=/sge": 0,
		"LSB_JOBID=1 LSB_DJOB_HOSTFILE=nodes": 1, "PE_HOSTFILE=sge": 2, "SGE_ROOT=/sge JOB_ID=1": 2,
	} {
		if got := mustRead(t, sources(environ, "")).Warnings; len(got) != want {
			t.Errorf("%q: warnings are %v, want %d", environ, got, want)
		}
	}
}

func TestRequestsCoverAllGPUs(t *testing.T) {
	const inherited, explicit = "map[n1:{0 []} n2:{0 []} n3:{0 []}]", "map[n1:{0 [--gres=gpu:1]} n2:{-2 [--gpus=2]} n3:{0 [--gres=gpu:1]}]"
	for scontrol, want := range map[string]string{
		"":                                       inherited,
		details + "TresPerNode=gres:gpu:1":       inherited,
		details + "TresPerJob=gres:gpu:4":        explicit,
		details + "TresPerTask=cpu=2,gres/gpu=1": explicit,
	} {
		if got := fmt.Sprint(mustRead(t, sources(job, scontrol)).Requests()); got != want {
			t.Errorf("%q: %s, want %s", scontrol, got, want)
		}
	}
}

func TestStepCPUs(t *testing.T) {
	for environ, want := range map[string]string{
		"SLURM_CPU_BIND_TYPE=mask_cpu: SLURM_CPU_BIND_LIST=0x03,0x10000000000000002,x": "[0 1 64]",
		"SLURM_CPU_BIND_TYPE=map_cpu: SLURM_CPU_BIND_LIST=5,2":                         "[2 5]",
		"SLURM_CPU_BIND_TYPE=none":                                                     "[]",
	} {
		if got := fmt.Sprint(StepCPUs(sources(environ, ""))); got != want {
			t.Errorf("%s: %s, want %s", environ, got, want)
		}
	}
}

func TestConfinement(t *testing.T) {
	const script, task = job + "SLURMD_NODENAME=n1 SLURM_TASK_PID=50", step + "SLURM_TASK_PID=60 "
	for _, c := range []struct {
		environ, tracking string
		want              Confinement
	}{
		{job, "cgroup", Confinement{}},
		{script, "cgroup", Confinement{UnderShell: true}},
		{script, "linuxproc", Confinement{}},
		{task + "SLURM_GPUS_ON_NODE=2", "cgroup", Confinement{HiddenGPUs: true}},
		{task + "SLURM_STEP_GPUS=0,3", "cgroup", Confinement{}},
		{task + "SLURM_STEP_GPUS=0 SLURM_GPUS_ON_NODE=2", "cgroup", Confinement{HiddenGPUs: true}},
		{task + "SLURM_STEP_GPUS=0 SLURM_GPUS_ON_NODE=1", "cgroup", Confinement{SharedNode: true}},
	} {
		s := sources(c.environ, details+"ProctrackType  = proctrack/"+c.tracking)
		if got := mustRead(t, s).Confinement(s, 60); got != c.want {
			t.Errorf("%s with %s: %+v, want %+v", c.environ, c.tracking, got, c.want)
		}
	}
}
