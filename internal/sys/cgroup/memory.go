package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Memory is the memory cgroup of this process and its children. The kernel counts OOM kills per cgroup, which makes
// it possible to tell a SIGKILL by the OOM killer from one sent by a person.
type Memory struct {
	counter string   // file with the OOM kill count
	limits  []string // files with the applicable limits, the group's own first

	mu      sync.Mutex
	claimed int64 // kills already attributed to a process exit, or that predate the process
}

// OwnMemory returns this process's memory cgroup, or nil if the kernel does not report OOM kills.
func OwnMemory() *Memory {
	g := MemoryOf(Own("memory"))
	if _, ok := g.Kills(); !ok {
		return nil
	}
	return g
}

// MemoryOf returns the Memory of a group, or nil if the group's files are not visible.
func MemoryOf(group Group) *Memory {
	if len(group.dirs) == 0 {
		return nil
	}
	counter, limit := "memory.events", "memory.max"
	if group.v1 {
		counter, limit = "memory.oom_control", "memory.limit_in_bytes"
	}
	g := &Memory{counter: filepath.Join(group.dirs[0], counter)}
	for _, dir := range group.dirs {
		g.limits = append(g.limits, filepath.Join(dir, limit))
	}
	return g
}

// Kills returns the number of OOM kills in the group, and whether that number is known.
func (g *Memory) Kills() (n int64, ok bool) {
	if g == nil {
		return 0, false
	}
	data, err := os.ReadFile(g.counter)
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(data)) {
		if text, found := strings.CutPrefix(strings.TrimSpace(line), "oom_kill "); found {
			n, err = strconv.ParseInt(text, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}

// Claim reports whether the exit of a process can be attributed to the OOM killer. The argument before is the count
// that Kills returned when the process started. Claim returns true if an OOM kill has happened since then that no
// earlier call has claimed. Each kill can be claimed only once.
func (g *Memory) Claim(before int64) bool {
	n, ok := g.Kills()
	if !ok {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.claimed = max(g.claimed, before)
	if n <= g.claimed {
		return false
	}
	g.claimed++
	return true
}

// Limit returns the smallest memory limit of the cgroup and its ancestors in bytes, or 0 if there is none.
func (g *Memory) Limit() int64 {
	least := int64(math.MaxInt64)
	for _, file := range g.limits {
		data, err := os.ReadFile(file)
		if err != nil {
			continue // the cgroup v2 root has no such file
		}
		// No limit is represented as "max", or in cgroup v1 as a huge number.
		if n, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64); err == nil && n < 1<<62 {
			least = min(least, n)
		}
	}
	if least == math.MaxInt64 {
		return 0
	}
	return least
}
