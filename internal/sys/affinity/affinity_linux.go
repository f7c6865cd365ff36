package affinity

import "golang.org/x/sys/unix"

// Of returns the CPUs that a process may run on, or nil if they are unknown. PID 0 means the calling thread.
func Of(pid int) (cpus []int) {
	var mask unix.CPUSet
	if unix.SchedGetaffinity(pid, &mask) != nil {
		return nil
	}
	for cpu := 0; len(cpus) < mask.Count(); cpu++ {
		if mask.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}

func set(cpus []int) {
	var mask unix.CPUSet
	for _, cpu := range cpus {
		mask.Set(cpu)
	}
	_ = unix.SchedSetaffinity(0, &mask) // see With
}
