package control

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// ThreadsVariable is the environment variable that holds the value of --threads.
const ThreadsVariable = "GORUN_THREADS"

// CheckThreads returns an error if n is not a valid value of --threads. 0 selects the default.
func CheckThreads(n int) error {
	if n < 0 || n > parallel.MaxThreads {
		return fmt.Errorf("want 1 to %d, or 0 for the default", parallel.MaxThreads)
	}
	return nil
}

// ThreadsFrom reads ThreadsVariable through lookup. It returns 0 if the variable is empty or not set.
func ThreadsFrom(lookup func(string) (string, bool)) (int, error) {
	text, _ := lookup(ThreadsVariable)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		n = -1
	}
	if err := CheckThreads(n); err != nil {
		return 0, fmt.Errorf("%s=%s: %w", ThreadsVariable, text, err)
	}
	return n, nil
}

// The environment variables that hold a CoreGrant.
const (
	HostCoresVariable = "GORUN_HOST_CORES"
	SlotCoresVariable = "GORUN_SLOT_CORES"
)

// A CoreGrant is the part of a shared host that a job may compute on. Unlike CPU affinity, nothing enforces it. A field
// is 0 if there is no such limit.
type CoreGrant struct {
	Host int // cores for all of the job's ranks on the host, from a batch scheduler
	Slot int // cores for each rank, from a cluster agent
}

// CoreGrantFrom reads a CoreGrant through lookup.
func CoreGrantFrom(lookup func(string) (string, bool)) CoreGrant {
	count := func(name string) int {
		text, _ := lookup(name)
		n, _ := strconv.Atoi(text) // only gorun sets these variables
		return max(n, 0)
	}
	return CoreGrant{Host: count(HostCoresVariable), Slot: count(SlotCoresVariable)}
}

// Threads returns the default number of compute threads for each of the job's ranks on a host with the given cores.
func (g CoreGrant) Threads(cores, ranks int) int {
	share := max(1, min(cores, cmp.Or(g.Host, cores))/max(1, ranks))
	return min(share, cmp.Or(g.Slot, share))
}
