package process

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// withDefaults adds variables that programs in other languages need to behave well as one
// rank of several. What the user has set stays.
func withDefaults(env []string) []string {
	return addDefaults(env, runtime.GOMAXPROCS(0))
}

// addDefaults is withDefaults on a host of so many processors.
func addDefaults(env []string, processors int) []string {
	values := map[string]string{}
	for _, kv := range env { // the last of several counts
		name, value, _ := strings.Cut(kv, "=")
		values[name] = value
	}
	defaults := []string{
		// Python keeps back what it prints into a pipe until 8 KiB have come together.
		"PYTHONUNBUFFERED=1",
		// As under torchrun, a failed NCCL operation aborts its communicator and ends the process.
		"TORCH_NCCL_ASYNC_ERROR_HANDLING=1",
	}
	if ranks, err := strconv.Atoi(values["LOCAL_WORLD_SIZE"]); err == nil && ranks > 0 {
		// OpenMP, and with it PyTorch, starts a thread for each processor in every rank.
		defaults = append(defaults, "OMP_NUM_THREADS="+strconv.Itoa(max(1, processors/ranks)))
	}
	env = slices.Clone(env)
	for _, kv := range defaults {
		name, _, _ := strings.Cut(kv, "=")
		if _, set := values[name]; !set {
			env = append(env, kv)
		}
	}
	return env
}
