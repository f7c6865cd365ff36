package ram

import (
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"sync/atomic"

	"github.com/gorun-ml/gorun/internal/sys/cgroup"
)

// A ShortageError reports that an allocation does not fit into the memory that the process may still use.
type ShortageError struct {
	Need, Free Bytes
	Limit      string // such as "the cgroup's limit"
}

func (e *ShortageError) Error() string {
	return fmt.Sprintf("needs %v of memory, but %s leaves %v", e.Need, e.Limit, e.Free)
}

// Usable returns how many more bytes the process may allocate now, and names the limiting factor. A quarter of the
// free memory is held back for the small allocations that nobody checks.
func Usable() (bytes int64, limit string) {
	bytes = math.MaxInt64
	if free := hostFree(); free > 0 {
		bytes, limit = int64(free), "the host"
	}
	if most, free := cgroup.Own("memory").Memory(); most > 0 && int64(free) < bytes {
		bytes, limit = int64(free), "the cgroup's limit"
	}
	if left, name := rlimitLeft(); left < bytes {
		bytes, limit = left, name
	}
	return bytes / 4 * 3, limit
}

// checkEvery is how many bytes pass Check between two readings of the limits, which take a few system calls.
const checkEvery = 4 << 20

// unchecked is the number of bytes that have passed Check since it last read the limits.
var unchecked atomic.Int64

// Check returns a *ShortageError if allocating this many bytes would exhaust the host's memory, the cgroup's limit or
// an rlimit. The Go runtime cannot recover from any of these, so call Check before an allocation whose size comes from
// a file or a request.
func Check(bytes int64) error {
	if unchecked.Add(bytes) < checkEvery {
		return nil
	}
	unchecked.Store(0)
	return working.check(bytes)
}

// Map allocates page-aligned memory outside the Go heap, if [Check] allows it. The caller must free it with [Unmap].
func Map(bytes int) ([]byte, error) {
	if err := Check(int64(bytes)); err != nil || bytes == 0 {
		return nil, err
	}
	return mapHugePages(bytes)
}

func mapHugePages(bytes int) ([]byte, error) {
	memory, err := mapMemory(bytes)
	if err != nil {
		return nil, &ShortageError{Need: Bytes(bytes), Limit: "the system"}
	}
	UseHugePages(memory)
	return memory, nil
}

// CheckAddressSpace is like Check for bytes that replace as many discarded ones, and so count only against rlimits.
func CheckAddressSpace(bytes int64) error {
	if left, limit := rlimitLeft(); bytes > left/4*3 {
		return &ShortageError{Need: Bytes(bytes), Free: Bytes(left / 4 * 3), Limit: limit}
	}
	return nil
}

// minHeadroom is the least garbage that LimitGarbage lets accumulate between two collections.
const minHeadroom = 32 << 20

// LimitGarbage returns unused memory to the system, and makes the collector run before the heap has grown by a tenth
// or by minHeadroom, whichever is more. By default the heap doubles between collections. That wastes memory if it is
// mostly a model's weights, which hold no pointers and cost the collector nothing. The collector's setting is left
// alone if gogc, the value of GOGC, is set.
func LimitGarbage(gogc string) {
	debug.FreeOSMemory()
	if gogc == "" {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		debug.SetGCPercent(int(min(max(100*minHeadroom/m.HeapAlloc, 10), 100)))
	}
}
