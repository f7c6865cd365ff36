package control

import (
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A command may reach a coordinator replica that is cut off from the others and has stale state. It must switch to
// the leader's broker.
func TestAVisitorLeavesABrokerThatReachesNoLeader(t *testing.T) {
	t.Parallel()
	for name, role := range map[string]Role{"absent": Absent, "follows": Follows, "leaderless": Leaderless} {
		t.Run(name+"/ps", func(t *testing.T) {
			t.Parallel()
			if state, err := visitApart(t, role).PS(t.Context()); err != nil || string(state) != `"new"` {
				t.Errorf("the answer is %s, %v; want the leader's", state, err)
			}
		})
		t.Run(name+"/keepers", func(t *testing.T) {
			t.Parallel()
			if k, err := visitApart(t, role).Keepers(t.Context()); err != nil || k.Leader != "new" {
				t.Errorf("the answer is %+v, %v; want the leader's", k, err)
			}
		})
	}
}

// visitApart connects to a broker whose only hub has the role. The leader is at the job's other broker.
func visitApart(t *testing.T, role Role) *Visitor {
	t.Helper()
	serve := func(role Role, state string) *testBroker {
		b := startTestBroker(t)
		hub, err := NewSharedHub(b.connect(), "j1", rendezvous.NewMemory(), newLog(), func() Role { return role })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = hub.Close() })
		err = errors.Join(hub.ServePS(func() any { return state }), hub.ServeKeepers(func() Keepers { return Keepers{Leader: state} }), hub.nc.Flush())
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	apart, led := serve(role, "old"), serve(Leads, "new")
	for {
		v, err := Visit(t.Context(), "j1", apart.addr+","+led.addr, BrokerSeed(led.secret))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(v.Close)
		if v.nc.ConnectedAddr() == apart.addr { // Visit picks a broker at random
			return v
		}
	}
}
