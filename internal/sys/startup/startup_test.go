package startup

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func percent() int {
	now := debug.SetGCPercent(100)
	debug.SetGCPercent(now)
	return now
}

func TestLightUntilTheFirstCollection(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // whatever GOGC says
	Light("50")
	if percent() != 100 {
		t.Errorf("what the user has set is replaced by %d", percent())
	}
	Light("")
	if percent() != 400 {
		t.Errorf("the collector begins at %d per cent", percent())
	}
	runtime.GC()
	late := time.After(time.Minute)
	for percent() != 100 { // finalizers have a goroutine of their own
		select {
		case <-late:
			t.Fatal("the collector isn't as usual again after a minute")
		case <-time.After(time.Millisecond):
		}
	}
}
