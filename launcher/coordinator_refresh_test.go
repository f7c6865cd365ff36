package launcher

import (
	"net"
	"slices"
	"testing"
)

func TestAKeeperThatDiedUnseenIsMissed(t *testing.T) {
	at := func(host string, listens bool) coordinatorAddr {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		if !listens {
			defer l.Close()
		}
		return coordinatorAddr{Host: host, Addr: "127.0.0.1", Gossip: l.Addr().(*net.TCPAddr).Port}
	}
	all := coordinatorAddrs{at("self", true), at("fetches", true), at("gossips", false), at("died", false)}
	k := &coordinator{engine: newEngine(), self: "self", spec: coordinatorSpec{Keepers: all}, gone: map[string]string{}, sighted: map[string]bool{"gossips": true}}
	k.updatePresent()
	k.missUnsighted(t.Context())
	if got := *k.present.Load(); !slices.Equal(got, all[:3]) {
		t.Errorf("%v are there, want %v", got, all[:3])
	}
}
