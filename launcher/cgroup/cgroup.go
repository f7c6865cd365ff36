// Package cgroup (implementation detail) reports the CPU and memory limits that Linux control groups impose on this
// process. It forwards to internal/sys/cgroup, which ranks use too.
package cgroup

import "github.com/gorun-ml/gorun/internal/sys/cgroup"

type (
	// A Group is a process's control group for one controller.
	Group = cgroup.Group
	// Memory is the control group that limits this process's memory.
	Memory = cgroup.Memory
)

// Processors returns the number of CPUs that this process can use.
func Processors() int { return cgroup.Processors() }

// Own returns this process's group for the controller "memory" or "cpu".
func Own(controller string) Group { return cgroup.Own(controller) }

// Of returns a process's group for a controller, given the contents of its /proc/PID/cgroup and mountinfo.
func Of(cgroups, mounts, controller string) Group { return cgroup.Of(cgroups, mounts, controller) }

// MemoryOf returns a handle on a control group's memory limit and OOM kill count, or nil if the group's files are
// not visible.
func MemoryOf(group Group) *Memory { return cgroup.MemoryOf(group) }

// OwnMemory returns the control group that limits this process's memory, or nil if it is unavailable.
func OwnMemory() *Memory { return cgroup.OwnMemory() }
