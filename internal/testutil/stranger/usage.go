package stranger

import (
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/late"
)

// usage is a snapshot of the resources that unauthenticated clients could exhaust.
type usage struct {
	goroutines, files int
	heap              uint64
}

const (
	lookEvery = 5 * time.Millisecond
	heapMore  = 4 << 20 // allowed heap growth, for buffers that libraries keep for reuse
)

func measure(t *testing.T) usage {
	t.Helper()
	runtime.GC()
	runtime.GC() // collect what the first cycle finalized
	f := usage{goroutines: runtime.NumGoroutine(), heap: heap()}
	if all, err := os.ReadDir("/proc/self/fd"); err == nil { // without /proc, descriptors are not counted
		f.files = len(all)
	}
	return f
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// awaitBaseline waits until the process's goroutines, descriptors and heap are back at the earlier snapshot f, and
// fails the test on a timeout.
func (f usage) awaitBaseline(t *testing.T) {
	t.Helper()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for began := time.Now(); ; <-tick.C {
		now := measure(t)
		if now.goroutines <= f.goroutines && now.files <= f.files && now.heap <= f.heap+heapMore {
			t.Logf("goroutines %d → %d, descriptors %d → %d, heap %d KiB → %d KiB", f.goroutines, now.goroutines, f.files, now.files, f.heap>>10, now.heap>>10)
			return
		}
		if time.Since(began) > late.Bound(2*slack) {
			t.Errorf("goroutines %d → %d, descriptors %d → %d, heap %d KiB → %d KiB: something leaked",
				f.goroutines, now.goroutines, f.files, now.files, f.heap>>10, now.heap>>10)
			return
		}
	}
}

// peakHeap returns the peak heap growth while f runs. It forces a garbage collection only when the growth exceeds
// p.Memory, so smaller results may include garbage.
func (p Port) peakHeap(f func()) (most uint64) {
	runtime.GC()
	before := heap()
	over, looked := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(looked)
		tick := time.NewTicker(lookEvery)
		defer tick.Stop()
		for {
			select {
			case <-over:
				return
			case <-tick.C:
				now := heap()
				if now > before+p.Memory {
					runtime.GC()
					now = heap()
				}
				most = max(most, now-min(now, before))
			}
		}
	}()
	f()
	close(over)
	<-looked
	return most
}
