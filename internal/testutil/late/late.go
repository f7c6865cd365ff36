// Package late keeps latency bounds from failing tests on a busy machine. Short tests check only that an event
// happens. Other tests check the bound too, and add the measured scheduling delay to it.
package late

import (
	"sync"
	"testing"
	"time"
)

// hangTimeout is how long a short test waits for an event that takes at most seconds on an idle machine.
const hangTimeout = 2 * time.Minute

// Bound returns the time that a test allows for an event that should take at most d. That is d, or with -short, a
// timeout that only a hang exceeds.
func Bound(d time.Duration) time.Duration {
	if testing.Short() {
		return max(d, hangTimeout)
	}
	return d
}

// every is the sampling interval.
const every = 2 * time.Millisecond

// handovers is the number of goroutine wakeups needed to propagate a failure, each of which may wait for a CPU. One
// goroutine detects the broken connection, two are in a relay, one receives the notification, and one is the
// blocked call.
const handovers = 5

// Watch samples the scheduling delay until stop is called. stop returns the extra time to allow for a failure
// notification, assuming that every wakeup on its path suffered the worst observed delay.
func Watch() (stop func() time.Duration) {
	end := make(chan struct{})
	var most time.Duration
	var watching sync.WaitGroup
	at := time.Now().Add(every) // set here to include the goroutine's own start delay
	watching.Go(func() {
		for {
			due := time.NewTimer(time.Until(at))
			select {
			case <-due.C:
				most = max(most, time.Since(at))
			case <-end:
				due.Stop()
				most = max(most, time.Since(at))
				return
			}
			at = time.Now().Add(every)
		}
	})
	return func() time.Duration {
		close(end)
		watching.Wait()
		return handovers * most
	}
}
