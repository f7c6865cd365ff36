// Package startup reduces the startup cost of short-lived processes.
package startup

import (
	"runtime"
	"runtime/debug"
)

// Light delays the first garbage collection until the heap reaches 16 MB, instead of Go's default of 4 MB. Startup
// allocates more than 4 MB, which would trigger several collections that free almost nothing and take a third of a
// short job's CPU time. The normal setting is restored after the first collection. Light does nothing if gogc, the
// value of GOGC, is set.
func Light(gogc string) {
	if gogc != "" {
		return
	}
	usual := debug.SetGCPercent(400)
	runtime.SetFinalizer(new([64]byte), func(*[64]byte) { debug.SetGCPercent(usual) })
}
