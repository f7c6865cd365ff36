package ram

import (
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
)

// Budget returns how many bytes this process's Go heap may use if the given number of processes share the host
// equally. The second result names the limiting factor. The budget is math.MaxInt64 if no limit is known.
func Budget(processes int) (bytes int64, limit string) {
	bytes = math.MaxInt64
	if total := Total(); total > 0 {
		bytes, limit = int64(total)/int64(processes), "the host's memory"
		if total < Info("MemTotal") {
			limit = "the cgroup's limit"
		}
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	idle := int64(m.HeapSys - m.HeapAlloc)
	heap := int64(m.HeapAlloc) + min(idle, max(idle/4, 32<<20)) // the idle heap is fragmented, so large slices can use only part of it
	if left, name := rlimitLeft(); left < bytes-heap {
		bytes, limit = left+heap, name
	}
	return bytes, limit
}

// rlimitLeft returns how many more bytes the process's rlimits let it map, and names the tightest one. It returns
// math.MaxInt64 if there is no limit.
func rlimitLeft() (bytes int64, limit string) {
	bytes = math.MaxInt64
	limits, _ := os.ReadFile("/proc/self/limits")
	status, _ := os.ReadFile("/proc/self/status")
	for _, l := range [][3]string{{"Max address space", "VmSize:", "ulimit -v"}, {"Max data size", "VmData:", "ulimit -d"}} {
		allowed, limited := numberAfter(limits, l[0])
		usedKiB, _ := numberAfter(status, l[1])
		const arena = 64 << 20 // the heap grows by this much address space at a time
		if left := max(allowed-usedKiB<<10-arena, 0); limited && left < bytes {
			bytes, limit = left, l[2]
		}
	}
	return bytes, limit
}

// numberAfter returns the first number of the line that begins with prefix.
func numberAfter(text []byte, prefix string) (int64, bool) {
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(word, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
