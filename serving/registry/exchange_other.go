//go:build !linux

package registry

// exchange would swap two directories atomically. It always reports false, because that is implemented only on
// Linux. The caller falls back to two renames.
func exchange(_, _ string) bool { return false }
