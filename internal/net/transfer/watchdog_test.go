package transfer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdogCancelsOnlyAStalledTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stallTimeout = time.Minute
		errStalled := errors.New("stalled")
		ctx, w := NewWatchdog(t.Context(), stallTimeout, errStalled)
		defer w.Stop()
		pass := func(d time.Duration) {
			<-time.After(d)
			synctest.Wait()
		}
		pass(stallTimeout - time.Second)
		w.Reset()
		pass(stallTimeout - time.Second)
		w.Pause()
		pass(time.Hour)
		if ctx.Err() != nil {
			t.Errorf("canceled while it made progress or was paused: %v", context.Cause(ctx))
		}
		w.Reset()
		pass(stallTimeout)
		if err := context.Cause(ctx); !errors.Is(err, errStalled) {
			t.Errorf("%v, want %v", err, errStalled)
		}
	})
}
