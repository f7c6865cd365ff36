package control

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func TestAPausedBrokerIsToldFromOthers(t *testing.T) {
	paused, err := net.Listen("tcp", "127.0.0.1:0") // only the kernel responds
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = paused.Close() }()
	dead, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := dead.Close(); err != nil {
		t.Fatal(err)
	}
	others := startTestBroker(t).addr + "," + dead.Addr().String()
	if anyPaused(t.Context(), others) {
		t.Error("a broker that runs, or one that has ended, is taken for paused")
	}
	if !anyPaused(t.Context(), others+","+paused.Addr().String()) {
		t.Error("a paused broker is not found")
	}
}

// A rank wakes after its lease has run out. It may train only if the job has not replaced it, even though
// the leader renews any lease.
func TestARankThatWasReplacedDoesNotTrainAfterAPause(t *testing.T) {
	j := startJob(t)
	if err := j.store.Commit(t.Context(), 0, rendezvous.Generation{ID: 1, Members: []rendezvous.Member{{ID: "kept"}}}); err != nil {
		t.Fatal(err)
	}
	for member, within := range map[string]time.Duration{"kept": time.Minute, "replaced": 300 * time.Millisecond} {
		c, err := Dial(t.Context(), Env{Job: "j1", Broker: j.addr + "," + j.addr, Member: member}, j.secret)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		c.lease.confirm(time.Now().Add(-2 * leaseFor))
		c.lease.renew(time.Now())
		ctx, cancel := context.WithTimeout(t.Context(), within)
		c.AwaitLease(ctx, 1)
		if trains := ctx.Err() == nil; trains != (member == "kept") {
			t.Errorf("%s: trains is %v", member, trains)
		}
		cancel()
	}
}
