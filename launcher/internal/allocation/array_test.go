package allocation

import (
	"testing"

	"github.com/gorun-ml/gorun/launcher/internal/envlist"
)

func TestArrayIndexOfEachScheduler(t *testing.T) {
	for variable, want := range map[string]string{
		"SLURM_ARRAY_TASK_ID=0": "0", "PBS_ARRAY_INDEX=2": "2", "PBS_ARRAYID=3": "3", "LSB_JOBINDEX=4": "4", "SGE_TASK_ID=5": "5",
		"SLURM_JOB_ID=7": "", "SLURM_ARRAY_TASK_ID=": "", "LSB_JOBINDEX=0": "", "SGE_TASK_ID=undefined": "",
	} {
		if got := ArrayIndex(envlist.Lookup([]string{variable})); got != want {
			t.Errorf("%s: index %q, want %q", variable, got, want)
		}
	}
}
