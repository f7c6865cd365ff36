package allocation

import "strconv"

// arrayVariables hold the index of a job array's task.
var arrayVariables = []struct {
	name  string
	first int // the lowest index; a lower value means that the job is not an array
}{
	{"SLURM_ARRAY_TASK_ID", 0},
	{"PBS_ARRAY_INDEX", 0}, // PBS Professional and OpenPBS
	{"PBS_ARRAYID", 0},     // Torque
	{"LSB_JOBINDEX", 1},
	{"SGE_TASK_ID", 1}, // "undefined" outside of an array
}

// ArrayIndex returns this task's index in a job array of Slurm, PBS, LSF or Grid Engine, or "" outside of an array.
// A task keeps its index when it is requeued, and when the array is submitted again.
func ArrayIndex(lookup func(string) (string, bool)) string {
	for _, v := range arrayVariables {
		text, _ := lookup(v.name)
		if index, err := strconv.Atoi(text); err == nil && index >= v.first {
			return strconv.Itoa(index)
		}
	}
	return ""
}
