package platform

import (
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// inStep is task 1 of 4 in step 7.0. Later variables replace earlier ones.
const inStep = "SLURM_JOB_ID=7 SLURM_STEP_ID=0 SLURM_STEP_NUM_TASKS=4 SLURM_PROCID=1 SLURM_LOCALID=0 SLURM_TASK_PID=50 SLURM_STEP_NODELIST=n[07-09,12],m1 SLURMD_NODENAME=n08 "

func withFiles(environ string, files map[string]string) Here {
	return Here{Environ: strings.Fields(environ), Read: func(path string) ([]byte, error) {
		if text, found := files[path]; found {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	}}
}

func TestFindStep(t *testing.T) {
	for _, c := range []struct {
		name, env string
		change    func(*Step)
	}{
		{"on another node", "", func(*Step) {}},
		{"first on the first node", "SLURMD_NODENAME=n07", func(s *Step) { s.Listens = true }},
		{"second on the first node", "SLURMD_NODENAME=n07 SLURM_LOCALID=1", func(*Step) {}},
		{"task 0 on another node", "SLURM_PROCID=0", func(s *Step) { s.Task = 0 }},
		{"one node", "SLURM_STEP_NODELIST=n08 SLURM_PROCID=0", func(s *Step) { s.Task, s.Host, s.Listens = 0, "127.0.0.1", true }},
		{"two brackets", "SLURM_STEP_NODELIST=r[1,3]-n[2-4]", func(s *Step) { s.Host = "r1-n2" }},
		{"another host", "GORUN_FIRST_NODE=n07-ib", func(s *Step) { s.Host = "n07-ib" }},
		{"another port", "GORUN_FIRST_NODE=n07:99", func(s *Step) { s.Ports = []int{99} }},
		{"more time", "GORUN_START_TIMEOUT=5m", func(s *Step) { s.Within = 5 * time.Minute }},
		{"one of two components", "SLURM_HET_SIZE=2 SLURM_JOB_NUM_NODES=5 SLURM_JOB_NUM_NODES_HET_GROUP_0=5 SLURM_JOB_NUM_NODES_HET_GROUP_1=1", func(s *Step) { s.Components = 2 }},
		{"both components", "SLURM_HET_SIZE=2 SLURM_JOB_NUM_NODES=5 SLURM_JOB_NUM_NODES_HET_GROUP_0=4 SLURM_JOB_NUM_NODES_HET_GROUP_1=1", func(*Step) {}},
		{"one task", "SLURM_STEP_NUM_TASKS=1", func(s *Step) { *s = Step{} }},
		{"a batch script", "SLURM_STEP_ID= SLURM_STEP_NUM_TASKS= SLURM_NTASKS=4", func(s *Step) { *s = Step{} }},
	} {
		want := Step{Name: "7.0", Task: 1, Tasks: 4, Host: "n07", Ports: stepPorts("7.0"), Within: time.Minute}
		c.change(&want)
		if got, err := FindStep(withFiles(inStep+c.env, nil)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v", c.name, got, err, want)
		}
	}
	if slices.Contains(stepPorts("7.0"), stepPorts("7.1")[0]) {
		t.Errorf("steps 7.0 and 7.1 share a port: %v, %v", stepPorts("7.0"), stepPorts("7.1"))
	}
}

func TestInheritedVariablesMakeNoStep(t *testing.T) {
	for _, c := range []struct {
		name, env, title, self string
		tasks                  int
	}{
		{"a task", "", "slurmstepd: [7.0]", "50 (a b) S 40 50 50 0", 4},
		{"a batch script that a task has submitted", "", "slurmstepd: [7.batch]", "51 (train) S 50 50 50 0", 0},
		{"a command in the shell of srun --pty", "SLURM_PTY_PORT=9", "slurmstepd: [7.0]", "51 (train) S 50 51 50 34816", 0},
		{"the task of srun --pty", "SLURM_PTY_PORT=9", "slurmstepd: [7.0]", "50 (train) S 40 50 50 34816", 4},
		{"a step started from that shell", "SLURM_PTY_PORT=9", "slurmstepd: [7.0]", "51 (train) S 50 50 50 0", 4},
	} {
		files := map[string]string{"/proc/50/stat": "50 (a) b) S 40 50", "/proc/40/cmdline": c.title, "/proc/self/stat": c.self}
		if got, err := FindStep(withFiles(inStep+c.env, files)); err != nil || got.Tasks != c.tasks {
			t.Errorf("%s: %d tasks, %v; want %d", c.name, got.Tasks, err, c.tasks)
		}
	}
}

func TestMalformedStepIsRefused(t *testing.T) {
	for _, bad := range []string{"SLURM_PROCID=4", "SLURM_PROCID=", "SLURM_STEP_NODELIST=", "GORUN_START_TIMEOUT=0", "GORUN_FIRST_NODE=a/b"} {
		name, _, _ := strings.Cut(bad, "=")
		if _, err := FindStep(withFiles(inStep+bad, nil)); err == nil || !strings.Contains(err.Error(), "but "+name) {
			t.Errorf("%s: error %v, want one that names it", bad, err)
		}
	}
}
