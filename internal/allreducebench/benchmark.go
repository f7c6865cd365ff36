package allreducebench

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

const maxIters = 10000

// benchmark holds one rank's state for a run.
type benchmark struct {
	*Options
	comm      *collective.Comm
	transport string
	links     topology.Links // the cost model for communication
}

// all benchmarks every size on this rank.
func (b *benchmark) all(sizes []int) error {
	if b.Header && !b.JSON && !b.Explain && b.comm.Rank() == 0 {
		fmt.Println(columns)
	}
	for _, bytes := range sizes {
		if err := b.size(bytes); err != nil {
			return fmt.Errorf("%d bytes: %w", bytes, err)
		}
	}
	return nil
}

func (b *benchmark) size(bytes int) (err error) {
	x, free, err := b.vector(bytes)
	if err != nil {
		return err
	}
	defer func() {
		bad := free()
		if err == nil {
			err = bad
		}
	}()
	if b.Explain {
		return b.explain(x)
	}
	t, err := bench(b.comm, x, b.Seconds)
	if err == nil && b.comm.Rank() == 0 {
		fmt.Println(b.result(bytes, t))
	}
	return err
}

// vector allocates the buffer to reduce and returns a function that frees it.
func (b *benchmark) vector(bytes int) (x []float32, free func() error, err error) {
	if b.Alloc == allocSlice {
		return make([]float32, bytes/4), func() error { return nil }, nil
	}
	p, err := b.comm.Alloc(bytes)
	if err != nil {
		return nil, nil, err
	}
	x = kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: p[:bytes]})
	return x, func() error {
		// Other ranks may read the buffer until they have the result.
		if err := b.comm.Barrier(); err != nil {
			return err
		}
		return b.comm.Free(p)
	}, nil
}

// bench all-reduces x repeatedly for about the given number of seconds, after a warm-up, and returns the duration
// of each call in seconds. It checks the result before and after.
func bench(c *collective.Comm, x []float32, seconds float64) ([]float64, error) {
	if err := check(c, x); err != nil {
		return nil, err
	}
	clear(x) // repeated in-place sums would overflow, so time zeros and check before and after
	few, err := timed(c, x, 3)
	if err != nil {
		return nil, err
	}
	iters := min(maxIters, max(5, int(seconds/few[2])))
	if _, err := timed(c, x, iters/10); err != nil {
		return nil, err
	}
	t, err := timed(c, x, iters)
	if err != nil {
		return nil, err
	}
	return t, check(c, x)
}

// timed runs iters all-reduces and returns the duration of each on its slowest rank.
func timed(c *collective.Comm, x []float32, iters int) ([]float64, error) {
	t := make([]float64, iters)
	v := kernels.Of(x)
	for i := range t {
		start := time.Now()
		if err := c.AllReduce(v, kernels.Sum); err != nil {
			return nil, err
		}
		t[i] = time.Since(start).Seconds()
	}
	return t, c.AllReduce(kernels.Of(t), kernels.Max)
}

// check verifies an all-reduce of small integers, whose sum is exact in any order.
func check(c *collective.Comm, x []float32) error {
	for i := range x {
		x[i] = float32((c.Rank() + 1) * (1 + i%13))
	}
	if err := c.AllReduce(kernels.Of(x), kernels.Sum); err != nil {
		return err
	}
	n := c.Size()
	for i, got := range x {
		if want := float32(n * (n + 1) / 2 * (1 + i%13)); got != want {
			return fmt.Errorf("wrong sum on rank %d: x[%d] = %g, want %g", c.Rank(), i, got, want)
		}
	}
	return nil
}
