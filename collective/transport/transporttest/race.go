//go:build race

package transporttest

// raced reports whether the race detector is enabled. Because it is slow, the tests then use fewer and smaller
// frames. They also skip counting allocations.
const raced = true

var larger []int // additional frame sizes, used only without the race detector
