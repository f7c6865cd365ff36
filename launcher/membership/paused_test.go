package membership

import (
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A paused host is a suspect until it responds again. It is declared dead only when its port closes.
func TestAPausedHostIsNotDead(t *testing.T) {
	a, pause, end := pausable(t, true)
	next := func(want, after rendezvous.State) {
		t.Helper()
		for late := time.After(time.Minute); ; {
			select {
			case s := <-a.Sightings():
				if s.State == want {
					return
				}
				if s.State != after {
					t.Fatalf("%s is seen in state %d, want %d", s.Host, s.State, want)
				}
			case <-late:
				t.Fatalf("h2 is not seen in state %d within a minute", want)
			}
		}
	}
	pause(true)
	next(rendezvous.Suspect, rendezvous.Registered)
	pause(false)
	next(rendezvous.Registered, rendezvous.Suspect)
	end()
	next(rendezvous.Dead, rendezvous.Registered)
}
