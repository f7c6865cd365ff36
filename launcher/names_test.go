package launcher

import (
	"errors"
	"fmt"
	"net/netip"
	"os/user"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// known returns fake lookup results for host names.
func known(t *testing.T, all map[string]struct{ host, port, via, addrs string }) map[string]destination {
	t.Helper()
	places := map[string]destination{}
	for name, to := range all {
		d := destination{route: Route{Host: to.host, Port: to.port, Via: to.via}}
		if to.addrs == "" {
			d.err = errors.New("no such host")
		} else {
			d.addrs = []netip.Addr{netip.MustParseAddr(to.addrs)}
		}
		places[name] = d
	}
	return places
}

func TestIdentify(t *testing.T) {
	other := "other@localhost" // an account that is not the current user's
	if self, err := user.Current(); err == nil {
		other = "not-" + self.Username + "@localhost"
	}
	ip := netip.MustParseAddr
	have := []address.Address{{NIC: "lo", IP: ip("127.0.0.1")}, {NIC: "eth0", IP: ip("10.9.0.1")}, {NIC: "eth0", IP: ip("fd00::1")}}
	places := known(t, map[string]struct{ host, port, via, addrs string }{
		"node1.example.com": {"node1.example.com", "22", "", "127.0.1.1"},
		"me":                {"10.9.0.1", "22", "", "10.9.0.1"},
		"self":              {"127.0.0.1", "22", "", "127.0.0.1"},
		"tunnel":            {"127.0.0.1", "2222", "", "127.0.0.1"},
		"another tunnel":    {"127.0.0.1", "2223", "", "127.0.0.1"},
		"box":               {"10.9.0.1", "2222", "", "10.9.0.1"},
		"behind":            {"10.9.0.1", "22", "gate", "10.9.0.1"}, // the same address in a different network
		"node2":             {"node2", "22", "", "10.9.0.2"},
		"node2.example.com": {"node2.example.com", "22", "", "10.9.0.2"},
		"ann@10.9.0.2":      {"10.9.0.2", "22", "", "10.9.0.2"},
		"node2-box":         {"10.9.0.2", "2222", "", "10.9.0.2"},
		other:               {"localhost", "22", "", "127.0.0.1"},
		"gone":              {"gone", "22", "", ""},
		"gone too":          {"gone too", "22", "", ""},
	})
	for _, c := range []struct {
		name       string
		list, want []hosts.Host
	}{
		{
			"its own names",
			[]hosts.Host{{Name: "node1", Slots: 1}, {Name: "NODE1", Slots: 1}, {Name: "localhost", Slots: 1}, {Name: "127.0.1.1", Slots: 1}, {Name: "::1", Slots: 1}, {Name: "fd00::1", Slots: 1}, {Name: "node1.example.com", Slots: 1}, {Name: "me", Slots: 1}, {Name: "self", Slots: 1}},
			[]hosts.Host{{Name: "node1", Slots: 9}},
		},
		{
			"another's",
			[]hosts.Host{{Name: "node2", Slots: 2}, {Name: "localhost", Slots: 1}, {Name: "node2.example.com", Slots: 1}, {Name: "ann@10.9.0.2", Slots: 4}},
			[]hosts.Host{{Name: "node2", Slots: 7}, {Name: "node1", Slots: 1}},
		},
		{
			"systems with a port or a way of their own",
			[]hosts.Host{{Name: "node1", Slots: 1}, {Name: "tunnel", Slots: 1}, {Name: "another tunnel", Slots: 1}, {Name: "box", Slots: 1}, {Name: "behind", Slots: 1}, {Name: "node2", Slots: 1}, {Name: "node2-box", Slots: 1}},
			[]hosts.Host{{Name: "node1", Slots: 1}, {Name: "tunnel", Slots: 1}, {Name: "another tunnel", Slots: 1}, {Name: "box", Slots: 1}, {Name: "behind", Slots: 1}, {Name: "node2", Slots: 1}, {Name: "node2-box", Slots: 1}},
		},
		{
			"names that lead nowhere, or weren't looked up",
			[]hosts.Host{{Name: "gone", Slots: 1}, {Name: "gone too", Slots: 1}, {Name: "node9", Slots: 1}, {Name: "node9.example.com", Slots: 1}},
			[]hosts.Host{{Name: "gone", Slots: 1}, {Name: "gone too", Slots: 1}, {Name: "node9", Slots: 1}, {Name: "node9.example.com", Slots: 1}},
		},
		{
			"somebody else's account",
			[]hosts.Host{{Name: "localhost", Slots: 1}, {Name: other, Slots: 1}},
			[]hosts.Host{{Name: "node1", Slots: 1}, {Name: other, Slots: 1}},
		},
	} {
		if got := identify(c.list, "node1", have, places); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
	if got := identify([]hosts.Host{{Name: "node1", Slots: 2}}, "Node1.Example.com", have, nil); got[0].Name != "Node1.Example.com" {
		t.Errorf("a host with a full name doesn't know its short one: %v", got)
	}
}

// Hosts are merged if their agents report the same machine, whatever their names resolve to.
func TestUnite(t *testing.T) {
	l := &launch{Options: Options{NP: 5}, host: "node1"}
	listed := []hosts.Host{{Name: "node1", Slots: 1}, {Name: "node2", Slots: 2}, {Name: "node3", Slots: 1}, {Name: "node2-ib", Slots: 1}}
	s := &sites{
		listed: slices.Clone(listed),
		hello:  map[string]control.AgentHello{"node2": {Machine: "b"}, "node3": {Machine: "c"}, "node2-ib": {Machine: "b"}},
	}
	if err := l.unite(s); err != nil || !slices.Equal(s.listed, listed) {
		t.Errorf("%v, %v: agents of a cluster have been taken for one", s.listed, err)
	}
	l.Reach.Route = func(name string) Route { return Route{Host: name} }
	if err := l.unite(s); err != nil {
		t.Fatal(err)
	}
	if want := []string{"node1", "node2", "node3"}; !slices.Equal(s.names, want) || !slices.Equal(s.placed, []int{0, 1, 1, 1, 2}) {
		t.Errorf("ranks are on %v as %v, want 3 on the second of %v", s.names, s.placed, want)
	}
}

func TestNamesAreLookedUpOnce(t *testing.T) {
	var names []string
	for i := range 3 * lookupsAtOnce {
		names = append(names, fmt.Sprintf("10.0.0.%d", i))
	}
	places := map[string]destination{}
	route := func(name string) Route { return Route{Host: name} }
	if !lookUp(places, names, route) || len(places) != len(names) {
		t.Fatalf("%d of %d names were looked up", len(places), len(names))
	}
	for name, p := range places {
		if p.err != nil || len(p.addrs) != 1 || p.addrs[0].String() != name {
			t.Errorf("%s leads to %v, %v", name, p.addrs, p.err)
		}
	}
	if lookUp(places, names, func(name string) Route { t.Errorf("%s is asked for again", name); return Route{} }) {
		t.Error("names that are known are taken for new")
	}
}
