//go:build race

package transporttest

// The race detector is slow, so it runs the same tests with fewer and smaller frames. Allocations are counted only
// without it.
const raced = true

var larger []int // additional frame sizes, used only without the race detector
