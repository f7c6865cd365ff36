// Package cgroup says what the kernel's control groups allow this process.
package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// Group is where the kernel keeps the limits of a process for one resource: the folder of its own
// control group first, then those of the groups around it, whose limits hold too.
type Group struct {
	folders []string // none where they can't be seen
	v1      bool
}

// Own is this process's for "memory" or "cpu".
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

// Of finds a process's group from its /proc/PID/cgroup and mountinfo. Version 1 has a hierarchy
// for each resource, where it is in use.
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
			continue // the group is not in what is mounted here
		}
		for dir := below; ; dir = filepath.Dir(dir) {
			g.folders = append(g.folders, filepath.Join(mount, dir))
			if dir == "." {
				return g
			}
		}
	}
	return g
}

// contains looks for a word in a list with commas.
func contains(list, word string) bool {
	return strings.Contains(","+list+",", ","+word+",")
}

// number reads a limit or a counter; false for "max" and for no such file.
func number(folder, name string) (float64, bool) {
	data, err := os.ReadFile(filepath.Join(folder, name))
	if err != nil {
		return 0, false // the root of version 2 has none
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(string(data)), 64)
	return n, err == nil
}

// Processors is how many processors' time the group may take, in the least of its folders; 0 for no
// limit.
func (g Group) Processors() float64 {
	least := math.Inf(1)
	for _, dir := range g.folders {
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
		q, bad := strconv.ParseFloat(quota, 64) // "max" is no number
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

// Memory is how many bytes the group may have, and may still get, in the least of its folders; 0 for no
// limit. What the kernel only keeps of files, it gives back.
func (g Group) Memory() (limit, free uint64) {
	files, usage, cached := "memory.max", "memory.current", "inactive_file"
	if g.v1 {
		files, usage, cached = "memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"
	}
	most, left := math.Inf(1), math.Inf(1)
	for _, dir := range g.folders {
		n, limited := number(dir, files)
		if !limited || n >= 1<<62 { // version 1 writes all that pages can count for no limit
			continue
		}
		most = min(most, n)
		if used, ok := number(dir, usage); ok {
			left = min(left, max(n-used+statistic(dir, cached), 0))
		}
	}
	if math.IsInf(most, 1) {
		return 0, 0
	}
	return uint64(most), uint64(min(most, left))
}

// statistic reads a line of memory.stat; 0 if it isn't there.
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

// Processors is how many processors this process can keep busy, which is how many ranks a job has if
// nobody says. The runtime looks at the affinity and at the process's own control group; a container's
// limit may be in a group around it.
func Processors() int { return usable(runtime.GOMAXPROCS(0), Own("cpu").Processors()) }

// usable is the lesser of what Go uses and of what is allowed, of which a part counts as a whole.
func usable(procs int, allowed float64) int {
	if allowed == 0 {
		return procs
	}
	return min(procs, max(int(math.Ceil(allowed)), 1))
}
