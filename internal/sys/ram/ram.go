// Package ram reports how much memory is available to a process, checks large allocations against it, and lends
// working memory within it.
package ram

import (
	"os"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
)

// Total returns the host's memory in bytes, or the cgroup limit if that is lower. It returns 0 if unknown.
func Total() uint64 {
	total := Info("MemTotal")
	if limit, _ := cgroup.Own("memory").Memory(); limit > 0 && (total == 0 || limit < total) {
		return limit
	}
	return total
}

// Info returns the named value from /proc/meminfo in bytes, or 0 if unknown.
func Info(name string) uint64 {
	data, _ := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(data)) {
		if rest, ok := strings.CutPrefix(line, name+":"); ok {
			kib, _ := strconv.ParseUint(strings.TrimSuffix(strings.TrimSpace(rest), " kB"), 10, 64)
			return kib << 10
		}
	}
	return 0
}

// Bytes is an amount of memory that prints in binary units.
type Bytes int64

func (n Bytes) String() string {
	return bytesize.Binary((n+1023)&^1023, bytesize.Coarse) // memory is counted in whole KiB
}
