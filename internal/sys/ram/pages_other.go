//go:build !linux

package ram

// UseHugePages does nothing on this system.
func UseHugePages[T any]([]T) {}

// Discard does nothing on this system.
func Discard([]byte) {}
