package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Memory is the cgroup that holds this process, and so what it starts, to a limit of
// memory. The kernel counts there whom it has killed for it: a SIGKILL that the count tells
// of came from the kernel, not from a person.
type Memory struct {
	counter string   // file that says how many were killed
	limits  []string // files of the limits that hold, the group's own first

	mu      sync.Mutex
	claimed int64 // kills that a candidate's end has been explained by, or that were before it
}

// OwnMemory is nil where the kernel doesn't tell.
func OwnMemory() *Memory {
	g := MemoryOf(Own("memory"))
	if _, ok := g.Kills(); !ok {
		return nil
	}
	return g
}

// MemoryOf is nil where the group's files can't be seen.
func MemoryOf(group Group) *Memory {
	if len(group.folders) == 0 {
		return nil
	}
	counter, limit := "memory.events", "memory.max"
	if group.v1 {
		counter, limit = "memory.oom_control", "memory.limit_in_bytes"
	}
	g := &Memory{counter: filepath.Join(group.folders[0], counter)}
	for _, dir := range group.folders {
		g.limits = append(g.limits, filepath.Join(dir, limit))
	}
	return g
}

// Kills is how many processes of the group were killed for memory, if that is known.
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

// Claim says whether there was a kill after the first so many that explains an end, and none
// other yet.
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

// Limit is the least of the limits in force, in bytes; 0 for none.
func (g *Memory) Limit() int64 {
	least := int64(math.MaxInt64)
	for _, file := range g.limits {
		data, err := os.ReadFile(file)
		if err != nil {
			continue // the root of version 2 has none
		}
		// "max" is no number, and version 1 writes all that pages can count for no limit.
		if n, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64); err == nil && n < 1<<62 {
			least = min(least, n)
		}
	}
	if least == math.MaxInt64 {
		return 0
	}
	return least
}
