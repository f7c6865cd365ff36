//go:build race

package tokens

// raceEnabled says that the race detector slows this run down.
const raceEnabled = true
