package process

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
)

// withDefaults adds environment variables that programs in other languages need to behave well as one of several
// ranks. It never overrides the user's settings.
func withDefaults(env []string) []string {
	return addDefaults(env, cgroup.Processors())
}

// addDefaults implements withDefaults for a host with the given number of CPUs, which determines OMP_NUM_THREADS.
func addDefaults(env []string, processors int) []string {
	values := map[string]string{}
	for _, kv := range env { // the last duplicate wins
		name, value, _ := strings.Cut(kv, "=")
		values[name] = value
	}
	defaults := []string{
		// Python buffers up to 8 KiB of output to a pipe.
		"PYTHONUNBUFFERED=1",
		// As under torchrun, a failed NCCL operation aborts its communicator and ends the process.
		"TORCH_NCCL_ASYNC_ERROR_HANDLING=1",
	}
	if ranks, err := strconv.Atoi(values["LOCAL_WORLD_SIZE"]); err == nil && ranks > 0 {
		// By default OpenMP, and so PyTorch, starts one thread per CPU in every rank.
		threads, _ := strconv.Atoi(values[control.ThreadsVariable]) // 0 if it is not set
		share := control.CoreGrantFrom(envlist.Lookup(env)).Threads(processors, ranks)
		defaults = append(defaults, "OMP_NUM_THREADS="+strconv.Itoa(max(1, cmp.Or(threads, share))))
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
