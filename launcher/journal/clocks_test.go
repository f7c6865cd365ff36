package journal

import (
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// A host's clock is an hour behind and is then corrected. Its reports usually arrive quickly, but sometimes take
// seconds.
func TestTimesAreThoseOfTheJobsClock(t *testing.T) {
	c, start := Clocks{}, time.Unix(1_000_000, 0)
	late := 3600.0
	for step := range 1000 {
		made := start.Add(time.Duration(step) * 100 * time.Millisecond)
		if step == 500 {
			late = 0
		}
		took := time.Millisecond
		if step%50 == 49 {
			took = 3 * time.Second
		}
		got := c.Job("1.1", unixSeconds(made)-late, made.Add(took))
		if settled := step < 500 || step > 500+2*skewWindow*10; settled && !approx.Equal(got, unixSeconds(made), 0.01) {
			t.Fatalf("step %d was at %f, want %f", step, got, unixSeconds(made))
		}
		if own := unixSeconds(made); c.Job("0.1", own, made.Add(took)) != own {
			t.Fatalf("step %d of a host whose clock is right isn't told as it was", step)
		}
	}
}
