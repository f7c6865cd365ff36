package parallel

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// long is an estimate that makes any loop worth dividing.
const long = time.Second

func increment(counts []int, _ *Thread, lo, hi int) {
	for i := lo; i < hi; i++ {
		counts[i]++
	}
}

func checkOnce(t *testing.T, counts []int) {
	t.Helper()
	for i, n := range counts {
		if n != 1 {
			t.Errorf("item %d of %d ran %d times, want once", i, len(counts), n)
			return
		}
	}
}

// onBoth runs a loop of two items, one on the caller and one on a helper.
func onBoth(f func(t *Thread)) {
	var arrived sync.WaitGroup
	arrived.Add(2)
	ForThreads(2, 2, long, f, func(f func(*Thread), t *Thread, _, _ int) {
		arrived.Done()
		arrived.Wait()
		f(t)
	})
}

func TestEachItemRunsOnce(t *testing.T) {
	for _, threads := range []int{1, 2, 3, 8} {
		for _, n := range []int{0, 1, 2, 7, 1000} {
			for _, work := range []time.Duration{0, 3 * minPerThread, long} {
				counts := make([]int, n)
				ForThreads(threads, n, work, counts, increment)
				checkOnce(t, counts)
			}
		}
	}
}

func TestShortLoopIsOneCall(t *testing.T) {
	ForThreads(8, 100, minPerThread, t, func(t *testing.T, thread *Thread, lo, hi int) {
		if thread != nil || lo != 0 || hi != 100 {
			t.Errorf("got the range [%d, %d) on thread %p, want [0, 100) on the caller", lo, hi, thread)
		}
	})
}

// synctest.Test fails if a helper outlives the bubble.
func TestConcurrentAndNestedLoopsInBubbles(t *testing.T) {
	defer SetThreads(SetThreads(4))
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			var ranks sync.WaitGroup
			for range 3 {
				ranks.Go(func() {
					for range 50 {
						counts := make([]int, 20*30)
						For(20, long, counts, func(counts []int, _ *Thread, lo, hi int) {
							For(30*(hi-lo), long, counts[30*lo:], increment)
						})
						checkOnce(t, counts)
					}
				})
			}
			ranks.Wait()
		})
	}
}

func TestOtherCallersKeepTheirCores(t *testing.T) {
	shared.callers.Add(1)
	defer shared.callers.Add(-1)
	var calls atomic.Int32
	ForThreads(2, 100, long, &calls, func(calls *atomic.Int32, _ *Thread, _, _ int) { calls.Add(1) })
	if calls.Load() != 1 {
		t.Errorf("the loop was divided into %d ranges although another caller occupies the second thread", calls.Load())
	}
}

// With GOMAXPROCS at 1, the helpers can't start before the caller yields.
func TestCallerDoesNotWaitForHelpersToStart(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var helped atomic.Int32
	const loops = 100
	for range loops {
		ForThreads(2, 2, long, &helped, func(helped *atomic.Int32, t *Thread, _, _ int) {
			if t != nil {
				helped.Add(1)
			}
		})
	}
	if helped.Load() > loops/2 {
		t.Errorf("a helper ran %d items of %d loops, want the caller to take over its share", helped.Load(), loops)
	}
}

func TestPanicReachesCaller(t *testing.T) {
	cause := errors.New("index out of range")
	for _, inHelper := range []bool{true, false} {
		func() {
			defer func() {
				if got := recover(); got != cause {
					t.Errorf("panic in a helper = %v: recovered %v, want %v", inHelper, got, cause)
				}
			}()
			onBoth(func(t *Thread) {
				if (t != nil) == inHelper {
					panic(cause)
				}
			})
		}()
		onBoth(func(*Thread) {}) // the pool still works
	}
}

func TestScratchIsPerThread(t *testing.T) {
	type counter struct{ n int }
	var own counter
	var helpers *counter
	for range 3 {
		onBoth(func(t *Thread) {
			c := Scratch(t, &own)
			c.n++
			if t != nil {
				helpers = c
			}
		})
	}
	if own.n != 3 || helpers.n != 3 {
		t.Errorf("the caller counted %d loops and the helper %d, want 3 each", own.n, helpers.n)
	}
	helpers.n = 0
}

func TestNoAllocations(t *testing.T) {
	counts := make([]int, 100)
	if n := testing.AllocsPerRun(100, func() { ForThreads(3, len(counts), long, counts, increment) }); n != 0 {
		t.Errorf("a loop allocates %v times, want 0", n)
	}
}

func BenchmarkFor(b *testing.B) {
	counts := make([]int, 1024)
	b.ReportAllocs()
	for b.Loop() {
		ForThreads(2, len(counts), 2*minPerThread, counts, increment)
	}
}
