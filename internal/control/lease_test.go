package control

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/late"
)

// Whichever hub is the leader renews leases. Without a leader, a client shuts down even though its broker still
// responds.
func TestALeaseEndsWithTheLast(t *testing.T) {
	j := startJob(t)
	var first, second atomic.Bool
	first.Store(true)
	role := func(leads *atomic.Bool) func() Role {
		return func() Role {
			if leads.Load() {
				return Leads
			}
			return Follows
		}
	}
	j.hub.role = role(&first) // before the first request
	other, err := NewSharedHub(j.connect(), "j1", j.store, j.log, role(&second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Close() })
	term := 300 * time.Millisecond
	if testing.Short() {
		term = 2 * time.Second // other tests may delay a renewal
	}
	c, err := dial(t.Context(), Env{Job: "j1", Broker: j.addr + "," + j.addr, Member: "m0"}, j.secret, term)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	alive := func(what string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(c.link.life, 2*term)
		defer cancel()
		<-ctx.Done()
		if c.link.life.Err() != nil {
			t.Fatalf("%s, and the client ended: %v", what, context.Cause(c.link.life))
		}
	}
	alive("one leads")
	second.Store(true)
	first.Store(false)
	if err := other.Turn(); err != nil {
		t.Fatal(err)
	}
	alive("another leads")

	second.Store(false)
	start := time.Now()
	_, err = c.Watch(t.Context(), 0)
	if !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), "the job's leader was unreachable for more than "+term.String()) {
		t.Errorf("nobody leads, and a watch ends with %v", err)
	}
	if took := time.Since(start); took > late.Bound(10*time.Second) { // the broker's own timeout plus one poll
		t.Errorf("it took %v", took)
	}
}

// There is no leader for most of a lease term, and then exactly one renewal succeeds. It must be valid for a full
// term.
func TestALeaseIsWholeAfterAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, answered := time.Now(), time.Time{}
		holdLease(t.Context(), leaseFor, func(context.Context) error {
			if time.Since(start) < leaseFor*9/10 || !answered.IsZero() {
				return ErrSilent
			}
			answered = time.Now()
			return nil
		})
		if held := time.Since(answered); held != leaseFor {
			t.Errorf("it ended %v after the answer, want %v", held, leaseFor)
		}
	})
}
