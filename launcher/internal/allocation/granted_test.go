package allocation

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/platform"
)

func TestGrantedCores(t *testing.T) {
	for _, c := range []struct {
		environ, file string
		want          []int
	}{
		{"", "", nil},
		{"SLURM_JOB_ID=1 SLURM_JOB_NODELIST=a,b SLURM_TASKS_PER_NODE=1(x2) SLURM_JOB_CPUS_PER_NODE=8,4", "", []int{8, 4}},
		{"PBS_JOBID=1 PBS_NODEFILE=f", "a\na\nb\n", []int{2, 1}},
		{"PBS_JOBID=1 PBS_NODEFILE=f NCPUS=8", "a\nb\n", []int{8, 8}},
		{"LSB_JOBID=1 LSB_DJOB_HOSTFILE=f", "a\na\n", []int{2}},
		{"LSB_JOBID=1 LSB_DJOB_HOSTFILE=f LSB_BIND_CPU_LIST=0,1,2,3", "a\n", nil},
		{"JOB_ID=1 SGE_ROOT=/sge NSLOTS=1", "", []int{1}},
	} {
		s := Sources{Here: platform.Here{Environ: strings.Fields(c.environ), Read: func(string) ([]byte, error) { return []byte(c.file), nil }}}
		d, err := Read(s)
		var got []int
		for _, h := range d.GrantedCores(s) {
			got = append(got, h.Slots)
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v cores, error %v; want %v", c.environ, got, err, c.want)
		}
	}
}
