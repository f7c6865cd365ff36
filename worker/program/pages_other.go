//go:build !linux

package program

// largePages does nothing on this system.
func largePages([]float32) {}
