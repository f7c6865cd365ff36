package address

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
)

func addresses(t *testing.T, texts ...string) (all []Address) {
	t.Helper()
	for i := 0; i < len(texts); i += 2 {
		nic, up := texts[i], true
		if nic[0] == '!' {
			nic, up = nic[1:], false
		}
		ip, err := netip.ParseAddr(texts[i+1])
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, Address{nic, ip, up})
	}
	return all
}

func TestReachable(t *testing.T) {
	for _, c := range []struct {
		name string
		have []string
		want string
	}{
		{"nothing but itself", []string{"lo", "127.0.0.1", "lo", "::1"}, ""},
		{"nothing without a zone", []string{"lo", "::1", "eth0", "fe80::7"}, ""},
		{"one network", []string{"lo", "127.0.0.1", "eth0", "10.9.0.1", "eth0", "fe80::7"}, "10.9.0.1"},
		{"IPv6, its own", []string{"lo", "127.0.0.1", "eth0", "fe80::7", "eth0", "fd00::1"}, "fd00::1"},
		{"IPv6, everybody's", []string{"eth0", "fe80::7", "eth0", "2001:db8::1"}, "2001:db8::1"},
		{"both", []string{"eth0", "fd00::1", "eth0", "10.9.0.1"}, "10.9.0.1"},
		{"containers first", []string{"docker0", "172.17.0.1", "br-4f1d", "172.18.0.1", "eth0", "10.9.0.1"}, "10.9.0.1"},
		{"containers and IPv6", []string{"docker0", "172.17.0.1", "eth0", "fd00::1"}, "fd00::1"},
		{"only containers", []string{"lo", "127.0.0.1", "docker0", "172.17.0.1"}, "172.17.0.1"},
		{"a cable is out", []string{"!eth0", "10.8.0.1", "eth1", "10.9.0.1"}, "10.9.0.1"},
		{"all cables are out", []string{"!docker0", "172.17.0.1", "!eth0", "10.8.0.1"}, "10.8.0.1"},
		{"nobody gave it an address", []string{"eth0", "169.254.3.4", "eth1", "10.9.0.1"}, "10.9.0.1"},
		{"two of a kind", []string{"eth0", "10.8.0.1", "eth1", "10.9.0.1"}, "10.8.0.1"},
	} {
		got := Reachable(addresses(t, c.have...))
		if got.IsValid() != (c.want != "") || got.IsValid() && got.String() != c.want {
			t.Errorf("%s: %v, want %q", c.name, got, c.want)
		}
	}
}

func TestLocal(t *testing.T) {
	have := addresses(t, "lo", "127.0.0.1", "eth0", "10.9.0.1", "eth0", "fe80::7", "eth0", "fd00::1")
	for text, want := range map[string]bool{
		"127.0.0.1": true, "127.0.1.1": true, "::1": true, "0.0.0.0": true, "::": true,
		"10.9.0.1": true, "::ffff:10.9.0.1": true, "fd00::1": true, "fe80::7%eth0": true,
		"10.9.0.2": false, "fd00::2": false, "fe80::8%eth0": false,
	} {
		if got := Local(have, netip.MustParseAddr(text)); got != want {
			t.Errorf("%s: %t, want %t", text, got, want)
		}
	}
}

// What this machine has is not known here, but all that is found must be of use.
func TestThisHost(t *testing.T) {
	have, err := Own()
	if err != nil || len(have) == 0 {
		t.Fatalf("%v, %v", have, err)
	}
	for _, a := range have {
		if !Local(have, a.IP) {
			t.Errorf("%v of %s is not this host's", a.IP, a.NIC)
		}
	}
	if out := Outward(); out.IsValid() && (!Local(have, out) || out.IsLoopback()) {
		t.Errorf("others are to reach this host at %v, it has %v", out, have)
	}
	if ip, err := Towards(net.Dialer{}, "127.0.1.1:9"); err != nil || !ip.IsLoopback() {
		t.Errorf("%v, %v; want loopback", ip, err)
	}
}

func TestSeen(t *testing.T) {
	own := netip.MustParseAddr("10.9.0.1")
	for _, c := range []struct {
		host     string
		resolved string // "" for not at all
		own      netip.Addr
		want     string
	}{
		{"node1.example.com", "127.0.1.1", own, "10.9.0.1"},
		{"node1.example.com", "127.0.1.1", netip.Addr{}, "node1.example.com"}, // it has no network
		{"node1.example.com", "10.9.0.1", own, "node1.example.com"},
		{"node1.example.com", "", own, "node1.example.com"},
		{"localhost", "127.0.0.1", own, "localhost"},
		{"127.0.0.1", "127.0.0.1", own, "127.0.0.1"},
		{"::1", "::1", own, "::1"},
	} {
		lookup := func(context.Context, string, string) ([]netip.Addr, error) {
			if c.resolved == "" {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{netip.MustParseAddr(c.resolved)}, nil
		}
		if got := Seen(t.Context(), c.host, lookup, func() netip.Addr { return c.own }); got != c.want {
			t.Errorf("%s at %q, this host at %v: %s, want %s", c.host, c.resolved, c.own, got, c.want)
		}
	}
}
