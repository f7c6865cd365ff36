//go:build !linux

package shardstore

// discard zeroes p. An OS that compresses memory needs no pages for zeros.
func discard(p []byte) { clear(p) }
