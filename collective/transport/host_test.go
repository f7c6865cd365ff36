package transport

import "testing"

func TestHostName(t *testing.T) {
	for _, c := range []struct{ machine, bind, want string }{
		{"vm", "127.0.0.1", "vm"},
		{"vm", "127.0.0.2", "vm"}, // all loopback addresses share one network stack
		{"vm", "::1", "vm"},
		{"vm", "::ffff:127.0.0.1", "vm"},
		{"vm", "0.0.0.0", "vm"},
		{"vm", "10.93.7.1", "vm/10.93.7.1"},
		{"vm", "10.93.7.2", "vm/10.93.7.2"},
		{"vm", "fe80::1%eth0", "vm/fe80::1%eth0"},
		{"", "10.93.7.2", "10.93.7.2"},
	} {
		if got := HostName(c.machine, c.bind); got != c.want {
			t.Errorf("%s bound to %s: %s, want %s", c.machine, c.bind, got, c.want)
		}
	}
}
