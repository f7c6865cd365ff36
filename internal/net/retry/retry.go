// Package retry repeats failed operations with exponential backoff.
//
// [Backoff.Do] is the loop. A caller that waits on more than a context, or that only schedules its next attempt, uses
// [Backoff.Delay] instead. Waits use the timers of package time, so tests control them with testing/synctest.
package retry

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// MaxRequested is the longest delay that a server can impose through an error from [After].
const MaxRequested = time.Minute

// A Backoff is a sequence of delays in which each is twice the previous one, up to a limit.
type Backoff struct {
	First time.Duration // the delay after the first failure
	Max   time.Duration // the longest delay before jitter; zero means no limit
	// Jitter multiplies each delay by a random factor in [0.5, 1.5), so that ranks don't all retry at the same time.
	Jitter bool
}

// Delay returns how long to wait after the given number of consecutive failures. Numbers below 1 count as 1.
func (b Backoff) Delay(failures int) time.Duration {
	d := b.Max
	if d == 0 {
		d = math.MaxInt64 / 2 // leaves room for jitter
	}
	if doublings := max(failures, 1) - 1; b.First <= d>>doublings {
		d = b.First << doublings
	}
	if b.Jitter && d > 0 {
		d = d/2 + rand.N(d)
	}
	return d
}

// Do calls attempt until it reports that it is not to be called again, and returns the error of that call. try counts
// the calls from 1, so that attempt can limit them. Between calls Do waits for the backoff or for the delay that the
// error requests (see [After]), whichever is longer. If ctx ends during a wait, Do returns its cause.
func (b Backoff) Do(ctx context.Context, attempt func(try int) (again bool, err error)) error {
	for try := 1; ; try++ {
		again, err := attempt(try)
		if !again {
			return err
		}
		if err := Sleep(ctx, max(b.Delay(try), Requested(err))); err != nil {
			return err
		}
	}
}

// Sleep waits for d. If ctx ends first, Sleep returns its cause.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// delayed is an error after which the server has asked for a delay.
type delayed struct {
	error
	delay time.Duration
}

func (d delayed) Unwrap() error { return d.error }

// After adds the value of an HTTP response's Retry-After header to err, which describes that response. The error's
// text does not change.
func After(err error, header string) error {
	if d := ParseAfter(header, time.Now()); err != nil && d > 0 {
		return delayed{err, min(d, MaxRequested)}
	}
	return err
}

// Requested returns the delay that [After] added to err or to an error that it wraps, or 0.
func Requested(err error) time.Duration {
	d, _ := errors.AsType[delayed](err)
	return d.delay
}

// ParseAfter returns the delay in a Retry-After header, which holds either seconds or a date (RFC 9110). It returns 0
// for any other text.
func ParseAfter(header string, now time.Time) time.Duration {
	// These are the layouts of http.ParseTime. The transports use this package, and must not link net/http.
	for _, layout := range []string{"Mon, 02 Jan 2006 15:04:05 GMT", time.RFC850, time.ANSIC} {
		if at, err := time.Parse(layout, header); err == nil {
			return max(at.Sub(now), 0)
		}
	}
	seconds, _ := strconv.ParseUint(header, 10, 31)
	return time.Duration(seconds) * time.Second
}
