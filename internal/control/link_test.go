package control

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

func TestLinkGivesUpAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l link
		l.init()
		up := l.current()
		began := time.Now()
		l.down(nil)
		if up.Err() == nil || l.current().Err() == nil {
			t.Error("what was asked over the connection is still waiting")
		}
		l.down(nil) // a failed reconnect does not reset the timer
		<-l.life.Done()
		if took := time.Since(began); took != goneAfter {
			t.Errorf("gave up after %v, want %v", took, goneAfter)
		}
		if err := l.err(); !errors.Is(err, ErrLost) {
			t.Errorf("it says %v, want %v", err, ErrLost)
		}
	})
}

func TestLinkComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l link
		l.init()
		for range 3 {
			l.down(nil)
			raised := l.reconnected()
			<-time.After(goneAfter - time.Second)
			l.up()
			<-raised
			if l.current().Err() != nil || l.life.Err() != nil {
				t.Fatal("the link is not up")
			}
		}
		<-time.After(2 * goneAfter)
		if l.life.Err() != nil {
			t.Errorf("a link that is up ended: %v", l.err())
		}
		l.close()
		if err := l.err(); !errors.Is(err, ErrClosed) {
			t.Errorf("it says %v, want %v", err, ErrClosed)
		}
	})
}

func TestPause(t *testing.T) {
	last := time.Duration(0)
	for try := range 100 {
		p := backoff(try)
		if p < last || p <= 0 || p > maxBackoff {
			t.Errorf("pause %d is %v after %v", try, p, last)
		}
		last = p
	}
	if err := retry.Sleep(context.Background(), time.Nanosecond); err != nil {
		t.Error(err)
	}
}

// The NATS library reports a disconnect from another goroutine, possibly after the client has determined that the
// launcher is only paused. The link must keep waiting in that case.
func TestABrokerThatStandsStillIsNotGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l link
		l.init()
		l.hold()
		l.down(nil)
		<-time.After(time.Hour)
		if err := l.err(); err != nil {
			t.Errorf("while it stands still: %v", err)
		}
		l.release(nil)
		<-time.After(goneAfter - time.Second)
		if err := l.err(); err != nil {
			t.Errorf("when it has gone on for a moment: %v", err)
		}
		<-time.After(2 * time.Second)
		if err := l.err(); !errors.Is(err, ErrLost) {
			t.Errorf("when it is gone for good: %v", err)
		}
		l.close()
	})
}
