//go:build !linux

package gradsync

// Prefault does nothing on this platform.
func Prefault([][]byte, <-chan struct{}) {}
