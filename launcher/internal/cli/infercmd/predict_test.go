package infercmd

import (
	"runtime"
	"testing"
)

func TestThreadsLimitTheWorkers(t *testing.T) {
	for _, c := range []struct{ workers, threads, want int }{
		{0, 0, runtime.GOMAXPROCS(0)}, {99, 0, 99}, {0, 1, 1}, {0, 99, 99}, {5, 3, 3}, {3, 5, 3},
	} {
		if got := localWorkers(c.workers, c.threads); got != c.want {
			t.Errorf("--workers %d --threads %d: %d workers, want %d", c.workers, c.threads, got, c.want)
		}
	}
}
