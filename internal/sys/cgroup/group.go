// Package cgroup reads the CPU and memory limits that control groups impose on this process.
package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// A Group locates a process's limits for one controller. It lists the directory of the process's own cgroup,
// followed by those of its ancestors, whose limits also apply.
type Group struct {
	dirs []string // empty if the cgroup is not visible
	v1   bool
}

// Own returns this process's Group for the "memory" or "cpu" controller.
func Own(controller string) Group {
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return Group{}
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return Group{}
	}
	return Of(string(cgroups), string(mounts), controller)
}

// Of finds a process's Group from the contents of its /proc/PID/cgroup and mountinfo. If cgroup v1 is in use for
// the controller, its separate hierarchy takes precedence.
func Of(cgroups, mounts, controller string) (g Group) {
	path := ""
	for line := range strings.Lines(cgroups) {
		f := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(f) < 3:
		case contains(f[1], controller):
			path, g.v1 = f[2], true
		case f[0] == "0" && !g.v1:
			path = f[2]
		}
	}
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		f, fs := strings.Fields(before), strings.Fields(after)
		if len(f) < 5 || len(fs) < 3 || g.v1 && (fs[0] != "cgroup" || !contains(fs[2], controller)) || !g.v1 && fs[0] != "cgroup2" {
			continue
		}
		root, mount := f[3], f[4]
		below, err := filepath.Rel(root, path)
		if err != nil || !filepath.IsLocal(below) {
			continue // the cgroup is outside this mount
		}
		for dir := below; ; dir = filepath.Dir(dir) {
			g.dirs = append(g.dirs, filepath.Join(mount, dir))
			if dir == "." {
				return g
			}
		}
	}
	return g
}

// contains reports whether a comma-separated list contains word.
func contains(list, word string) bool {
	return strings.Contains(","+list+",", ","+word+",")
}

// number reads the cgroup file with the given name, which holds a single limit or counter. It returns false for
// "max" or a missing file.
func number(folder, name string) (float64, bool) {
	data, err := os.ReadFile(filepath.Join(folder, name))
	if err != nil {
		return 0, false // the cgroup v2 root has no such file
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(string(data)), 64)
	return n, err == nil
}

// Processors returns the tightest CPU quota of the group and its ancestors, as a number of CPUs, or 0 for no limit.
func (g Group) Processors() float64 {
	least := math.Inf(1)
	for _, dir := range g.dirs {
		if g.v1 {
			quota, limited := number(dir, "cpu.cfs_quota_us")
			period, ok := number(dir, "cpu.cfs_period_us")
			if limited && ok && quota > 0 && period > 0 {
				least = min(least, quota/period)
			}
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, "cpu.max"))
		if err != nil {
			continue
		}
		quota, period, _ := strings.Cut(strings.TrimSpace(string(data)), " ")
		q, bad := strconv.ParseFloat(quota, 64) // fails for "max"
		p, worse := strconv.ParseFloat(period, 64)
		if bad == nil && worse == nil && q > 0 && p > 0 {
			least = min(least, q/p)
		}
	}
	if math.IsInf(least, 1) {
		return 0
	}
	return least
}

// Memory returns the tightest memory limit of the group and its ancestors, and the amount still available, in
// bytes. Both are 0 if there is no limit. Page cache counts as available, because the kernel reclaims it.
func (g Group) Memory() (limit, free uint64) {
	files, usage, prefix := "memory.max", "memory.current", ""
	if g.v1 {
		files, usage, prefix = "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"
	}
	most, left := math.Inf(1), math.Inf(1)
	for _, dir := range g.dirs {
		n, limited := number(dir, files)
		if !limited || n >= 1<<62 { // cgroup v1 represents no limit as a huge number
			continue
		}
		most = min(most, n)
		if used, ok := number(dir, usage); ok {
			cached := statistic(dir, prefix+"inactive_file") + statistic(dir, prefix+"active_file")
			left = min(left, max(n-used+cached, 0))
		}
	}
	if math.IsInf(most, 1) {
		return 0, 0
	}
	return uint64(most), uint64(min(most, left))
}

// statistic returns a value from memory.stat, or 0 if it is missing.
func statistic(folder, name string) float64 {
	data, _ := os.ReadFile(filepath.Join(folder, "memory.stat"))
	for line := range strings.Lines(string(data)) {
		if text, found := strings.CutPrefix(strings.TrimSpace(line), name+" "); found {
			n, _ := strconv.ParseFloat(text, 64)
			return n
		}
	}
	return 0
}

// Processors returns the number of CPUs that this process can use, which is the default number of ranks. The Go
// runtime considers only the CPU affinity and the process's own cgroup, but a container's limit may be set on an
// ancestor.
func Processors() int { return usable(runtime.GOMAXPROCS(0), Own("cpu").Processors()) }

// usable returns procs, capped at the given CPU quota rounded up to whole CPUs. A quota of 0 means no limit.
func usable(procs int, allowed float64) int {
	if allowed == 0 {
		return procs
	}
	return min(procs, max(int(math.Ceil(allowed)), 1))
}
