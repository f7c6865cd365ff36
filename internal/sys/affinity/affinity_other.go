//go:build !linux

package affinity

// Of returns nil, because a process's CPUs are unknown on this system.
func Of(int) []int { return nil }

func set([]int) {}
