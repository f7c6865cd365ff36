//go:build unix && !linux

package process

// MountedNoexec always returns false on this system.
func MountedNoexec(string) bool { return false }
