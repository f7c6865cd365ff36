package registry

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestATransferInWhichNothingMoves ends, and no other.
func TestATransferInWhichNothingMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, w := newWatchdog(t.Context())
		defer w.end()
		pass := func(d time.Duration) {
			<-time.After(d)
			synctest.Wait()
		}
		pass(stallTimeout - time.Second)
		w.moved()
		pass(stallTimeout - time.Second)
		w.pause()
		pass(time.Hour)
		if ctx.Err() != nil {
			t.Errorf("it ended, though it moved or rested: %v", context.Cause(ctx))
		}
		w.moved()
		pass(stallTimeout)
		if err := context.Cause(ctx); !errors.Is(err, errStalled) {
			t.Errorf("%v, want %v", err, errStalled)
		}
	})
}
