//go:build !linux

package worker

// discard leaves zeros, which a system that compresses memory needs no pages for.
func discard(p []byte) { clear(p) }
