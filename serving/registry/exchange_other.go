//go:build !linux

package registry

// exchange reports false, because an atomic swap is implemented only on Linux. The caller falls back to two
// renames.
func exchange(_, _ string) bool { return false }
