// Package testseed chooses the seeds of randomized tests.
//
// With -short, the seed is fixed, so that the result depends only on the code. Otherwise each run draws a new seed
// and logs it, and -test-seed repeats that run.
package testseed

import (
	"encoding/binary"
	"flag"
	"math/rand/v2"
	"testing"
)

// fixed is the seed of short tests.
const fixed = 1

var given = flag.Uint64("test-seed", 0, "seed of randomized tests (default: fixed with -short, otherwise random)")

// Draw returns a seed for t, and logs it.
func Draw(t testing.TB) uint64 {
	t.Helper()
	seed := choose(*given, testing.Short())
	t.Logf("repeat with -test-seed %d", seed)
	return seed
}

func choose(given uint64, short bool) uint64 {
	switch {
	case given != 0:
		return given
	case short:
		return fixed
	}
	return max(rand.Uint64(), 1)
}

// Source returns a source of numbers and bytes that is seeded by Draw. It is not safe for concurrent use.
func Source(t testing.TB) *rand.ChaCha8 {
	t.Helper()
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], Draw(t))
	return rand.NewChaCha8(key)
}
