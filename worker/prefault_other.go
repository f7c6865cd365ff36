//go:build !linux

package worker

// prefault does nothing on this platform.
func prefault([][]byte, <-chan struct{}) {}
