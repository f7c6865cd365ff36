// Package testsize decides how much work a test does.
//
// make test runs with -short, which skips long tests and shrinks others. make test-all runs everything at full size.
// The race detector slows tests down several times, so it also gets the smaller sizes.
package testsize

import "testing"

// Small reports whether a test should use fewer repetitions or smaller inputs.
func Small() bool { return Race || testing.Short() }

// Long marks a test that takes seconds, and skips it under -short.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("long test: run make test-all")
	}
}
