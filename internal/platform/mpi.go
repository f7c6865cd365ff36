package platform

import (
	"strconv"
	"strings"
)

// An MPITask describes one of the processes that mpirun or mpiexec has started.
type MPITask struct {
	Task, Tasks int  // 0 <= Task < Tasks; Tasks is 0 for any other process
	OneHost     bool // whether all tasks are known to run on this host
}

// FindMPITask reads the variables of Open MPI, and of Hydra, which is the launcher of MPICH and Intel MPI.
func FindMPITask(environ []string) MPITask {
	env := variablesOf(environ)
	tasks, rank, local := maxCount(env["OMPI_COMM_WORLD_SIZE"]), env["OMPI_COMM_WORLD_RANK"], env["OMPI_COMM_WORLD_LOCAL_SIZE"]
	if tasks == 0 {
		tasks, rank, local = pmiSize(env), env["PMI_RANK"], env["MPI_LOCALNRANKS"]
	}
	task, err := strconv.Atoi(rank)
	if err != nil || task < 0 || task >= tasks {
		return MPITask{}
	}
	return MPITask{Task: task, Tasks: tasks, OneHost: maxCount(local) == tasks}
}

// IsMPITaskVariable reports whether an environment variable gives a process its place among mpirun's tasks.
func IsMPITaskVariable(name string) bool {
	return strings.HasPrefix(name, "OMPI_COMM_WORLD_") || strings.HasPrefix(name, "PMI_") || strings.HasPrefix(name, "MPI_LOCAL")
}

// MPILauncher returns the PID of mpirun, or of its daemon on this host: the closest ancestor of this process that is
// not an MPI task. It returns 0 if that is unknown.
func MPILauncher(here Here) int {
	h := node{Here: here}
	for pid := h.stat("self", statParent); pid != ""; pid = h.stat(pid, statParent) {
		environ, err := h.Read("/proc/" + pid + "/environ")
		if err != nil {
			break
		}
		if FindMPITask(strings.Split(string(environ), "\x00")).Tasks == 0 {
			return maxCount(pid)
		}
	}
	return 0
}

// pmiSize returns the number of processes that Hydra has started. srun sets PMI_SIZE too, to the size of its step.
// pmiSize returns 0 then, because FindStep describes those tasks.
func pmiSize(env map[string]string) int {
	srun := env["PMI_SIZE"] == env["SLURM_STEP_NUM_TASKS"] && env["MPI_LOCALNRANKS"] == ""
	if env["SLURM_JOB_ID"] != "" && srun {
		return 0
	}
	return maxCount(env["PMI_SIZE"])
}
