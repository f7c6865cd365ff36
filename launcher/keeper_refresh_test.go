package launcher

import (
	"net"
	"slices"
	"testing"
)

func TestAKeeperThatDiedUnseenIsMissed(t *testing.T) {
	at := func(host string, listens bool) keeperAddr {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		if !listens {
			defer l.Close()
		}
		return keeperAddr{Host: host, Addr: "127.0.0.1", Gossip: l.Addr().(*net.TCPAddr).Port}
	}
	all := keeperAddrs{at("self", true), at("fetches", true), at("gossips", false), at("died", false)}
	k := &keeper{engine: newEngine(), self: "self", spec: keepSpec{Keepers: all}, gone: map[string]string{}, sighted: map[string]bool{"gossips": true}}
	k.meet()
	k.missUnsighted(t.Context())
	if got := *k.present.Load(); !slices.Equal(got, all[:3]) {
		t.Errorf("%v are there, want %v", got, all[:3])
	}
}
