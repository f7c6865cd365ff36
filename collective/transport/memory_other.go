//go:build !linux

package transport

// useHugePages does nothing on this system.
func useHugePages([]byte) {}
