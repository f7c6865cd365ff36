package control

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func TestAVisitorLeavesABrokerThatReachesNoLeader(t *testing.T) {
	t.Parallel()
	apart, led := startTestBroker(t), startTestBroker(t)
	for b, role := range map[*testBroker]Role{apart: Absent, led: Leads} {
		hub, err := NewSharedHub(b.connect(), "j1", rendezvous.NewMemory(), newLog(), func() Role { return role })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = hub.Close() })
		if err := hub.ServePS(func() any { return 7 }); err != nil {
			t.Fatal(err)
		}
	}
	for {
		v, err := Visit(t.Context(), "j1", apart.addr+","+led.addr, BrokerSeed(led.secret))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(v.Close)
		if v.nc.ConnectedAddr() != apart.addr { // it draws one
			continue
		}
		if state, err := v.PS(t.Context()); err != nil || string(state) != "7" {
			t.Errorf("the answer is %q, %v; want 7", state, err)
		}
		return
	}
}
