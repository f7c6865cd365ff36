//go:build !amd64

package shm

// pause does nothing. The overhead of the call serves as the delay.
//
//go:noinline
func pause() {}
