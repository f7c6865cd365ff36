package control

import (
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
