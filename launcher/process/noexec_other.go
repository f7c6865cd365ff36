//go:build unix && !linux

package process

// MountedNoexec reports whether a path is on a file system that is mounted noexec. It always returns false on this
// system.
func MountedNoexec(string) bool { return false }
