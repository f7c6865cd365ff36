package collective_test

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
)

// steady holds the operations that a training step repeats.
var steady = map[string]func(c *collective.Comm, x, all kernels.Vector, counts []int) error{
	"all-reduce": func(c *collective.Comm, x, _ kernels.Vector, _ []int) error { return c.AllReduce(x, kernels.Sum) },
	"started all-reduces": func(c *collective.Comm, x, all kernels.Vector, _ []int) error {
		h := c.Lane(1).StartNamed("bucket 1", x, kernels.Average)
		g := c.Lane(2).StartNamed("bucket 2", all, kernels.Max)
		if err := h.Wait(); err != nil {
			return err
		}
		return g.Wait()
	},
	"several vectors at once": func(c *collective.Comm, x, all kernels.Vector, _ []int) error {
		return c.AllReduceAll([]collective.Named{
			{Name: "short", Vector: x.Slice(0, 1)},
			{Name: "x", Vector: x},
			{Name: "as bytes", Vector: kernels.Vector{Type: kernels.Uint8, Bytes: x.Bytes[:4]}},
			{Name: "all", Vector: all},
		}, kernels.Sum)
	},
	"broadcast":     func(c *collective.Comm, x, _ kernels.Vector, _ []int) error { return c.Broadcast(x, 1) },
	"reduce":        func(c *collective.Comm, x, _ kernels.Vector, _ []int) error { return c.Reduce(x, kernels.Sum, 0) },
	"all-gather":    func(c *collective.Comm, x, all kernels.Vector, _ []int) error { return c.AllGather(all, x) },
	"uneven gather": func(c *collective.Comm, x, all kernels.Vector, n []int) error { return c.AllGatherV(all, n, x) },
	"reduce-scatter": func(c *collective.Comm, x, all kernels.Vector, _ []int) error {
		return c.ReduceScatter(x, all, kernels.Sum)
	},
	"gather":  func(c *collective.Comm, x, all kernels.Vector, _ []int) error { return c.Gather(all, x, 0) },
	"scatter": func(c *collective.Comm, x, all kernels.Vector, _ []int) error { return c.Scatter(x, all, 0) },
	"barrier": func(c *collective.Comm, _, _ kernels.Vector, _ []int) error { return c.Barrier() },
}

func TestNoAllocations(t *testing.T) {
	testsize.Long(t)
	if testsize.Race {
		t.Skip("what a program allocates is counted without the race detector")
	}
	for _, over := range []struct {
		name  string
		setup collectivetest.Setup
		ranks []int
	}{
		{"inproc", collectivetest.Setup{}, []int{2, 4}},
		{"tcp", loopback(), []int{4}},
		{"encrypted tcp", encrypted(), []int{2}},
		{"shm", memory(), []int{4}},
		{"shm+tcp", twoHosts(), []int{4}},
	} {
		for _, n := range over.ranks {
			for _, size := range []int{1, 5_000, 100_000} { // a subtest per size, so that each has its own timeout
				t.Run(fmt.Sprintf("%s/np %d/%d elements", over.name, n, size), func(t *testing.T) { testNoAllocations(t, over.setup, n, size) })
			}
		}
	}
}

func testNoAllocations(t *testing.T, setup collectivetest.Setup, n, size int) {
	const runs, attempts = 10, 10
	setup.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
		connect(t, c)
		x, all, counts := floats(size), floats(n*size), make([]int, n)
		for r := range counts {
			counts[r] = size
		}
		for _, name := range slices.Sorted(maps.Keys(steady)) {
			once := func() {
				if err := steady[name](c, x, all, counts); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 {
				once()
			}
			// All ranks run in this process, so the count includes one-off allocations: timers, garbage
			// collections, and the first time that a rank sleeps to wait for another. Those disappear on a retry,
			// but a call's own allocations do not.
			allocs := []int64{1}
			for attempt := 0; allocs[0] > 0 && attempt < attempts; attempt++ {
				allocs[0] = allocations(runs, once)
				if err := c.Broadcast(kernels.Of(allocs), 0); err != nil {
					t.Fatal(err)
				}
			}
			if rank == 0 && allocs[0] > 0 {
				t.Errorf("%s: %v allocations a call on %d ranks, %d elements", name, allocs[0], n, size)
			}
		}
	})
}

// allocations returns the process's average number of allocations per call of f. testing.AllocsPerRun is unsuitable
// because it sets GOMAXPROCS to 1, which makes ranks wait for each other's time slices.
func allocations(runs int, f func()) int64 {
	f()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range runs {
		f()
	}
	runtime.ReadMemStats(&after)
	return int64(after.Mallocs-before.Mallocs) / int64(runs)
}

// connect waits until all ranks have established their background connections.
func connect(t testing.TB, c *collective.Comm) {
	t.Helper()
	for all := []int32{0}; all[0] == 0; {
		all[0] = 0
		if c.Connected() {
			all[0] = 1
		}
		if err := c.AllReduce(kernels.Of(all), kernels.Min); err != nil {
			t.Fatal(err)
		}
	}
}

// The cost of a call without the network, as a sanity check on the executor.
func BenchmarkAllReduceInproc(b *testing.B) {
	for _, n := range []int{1, 2, 4} {
		for _, bytes := range []int{4, 64 << 10, 1 << 20} {
			b.Run(fmt.Sprintf("np=%d/bytes=%d", n, bytes), func(b *testing.B) {
				benchmark(b, collectivetest.Setup{}, n, bytes)
			})
		}
	}
}
