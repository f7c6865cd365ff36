package control

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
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
	if probeBrokers(t.Context(), others) != brokerExited {
		t.Error("a broker that runs, or one that has ended, is taken for paused")
	}
	if probeBrokers(t.Context(), others+","+paused.Addr().String()) != brokerPaused {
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

func TestClientWaitsLongerForSilenceThanForDeath(t *testing.T) {
	for state, want := range map[brokerState]time.Duration{
		brokerExited:      goneAfter,
		brokerUnreachable: DefaultHostTimeout + goneAfter,
		brokerPaused:      maxPause + goneAfter,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &Client{env: Env{HostTimeout: DefaultHostTimeout}}
			c.link.init()
			c.link.down(nil)
			message, cancel := c.withAckTimeout(t.Context())
			defer cancel()
			began := time.Now()
			c.tolerateSilence(func(context.Context, string) brokerState { return state })
			if took := time.Since(began); took != want || message.Err() != nil {
				t.Errorf("state %d: gave up after %v, want %v; a pending message: %v", state, took, want, message.Err())
			}
		})
	}
}

func TestRankWaitsInsteadOfDroppingReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(Client)
		c.link.init()
		c.reports = newReporter(c.link.life, nil) // nothing is delivered
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		steps := 0
		for ; steps <= maxReports && ctx.Err() == nil; steps++ {
			c.reports.add(Report{Step: steps})
			c.AwaitLease(ctx, 1)
		}
		if steps > maxReports || steps < maxReports/2 {
			t.Errorf("%d steps ran, and the queue holds %d reports", steps, maxReports)
		}
	})
}

func TestRankWithCheckpointsActsOnARefusalAtOnce(t *testing.T) {
	j := startJob(t)
	c, err := Dial(t.Context(), Env{Job: "j1", Broker: j.addr, Member: "m0", Emergency: true}, j.secret)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	j.stop()
	<-c.Done()
	if err := c.link.err(); !c.Lost() || !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("it gave up with %v, want the refusal rather than a timeout", err)
	}
}
