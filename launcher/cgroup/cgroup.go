// Package cgroup says what the kernel's control groups allow this process. Ranks ask that too, so the
// code is in internal/cgroup: these are the names that it was released with.
package cgroup

import "github.com/gorun-ml/gorun/internal/cgroup"

type (
	// Group is where the kernel keeps the limits of a process for one resource.
	Group = cgroup.Group
	// Memory is the group that holds this process to a limit of memory.
	Memory = cgroup.Memory
)

// Processors is how many processors this process can keep busy.
func Processors() int { return cgroup.Processors() }

// Own is this process's group for "memory" or "cpu".
func Own(controller string) Group { return cgroup.Own(controller) }

// Of finds a process's group from its /proc/PID/cgroup and mountinfo.
func Of(cgroups, mounts, controller string) Group { return cgroup.Of(cgroups, mounts, controller) }

// MemoryOf is nil where the group's files can't be seen.
func MemoryOf(group Group) *Memory { return cgroup.MemoryOf(group) }

// OwnMemory is nil where the kernel doesn't tell.
func OwnMemory() *Memory { return cgroup.OwnMemory() }
