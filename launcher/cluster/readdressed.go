package cluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	addressEvery  = 5 * time.Second // interval between checks of the host's addresses
	addressChecks = 3               // consecutive checks that must find the daemon's address replaced
)

// watchAddress returns an error once the host has a new address in place of bound, as after a new DHCP lease. The
// daemon must then restart, because its sockets and its gossip use the old one. An address that is merely missing may
// return when an outage ends. list returns the host's addresses. watchAddress returns nil when ctx is done.
func watchAddress(ctx context.Context, bound netip.Addr, list func() []netip.Addr) error {
	tick := time.NewTicker(addressEvery)
	defer tick.Stop()
	var before []netip.Addr // the last list that had bound
	for checks := 0; ; {
		now := list()
		if slices.Contains(now, bound) {
			before = now
		}
		successor := slices.IndexFunc(now, func(a netip.Addr) bool {
			return a.Is4() == bound.Is4() && a.IsGlobalUnicast() && !slices.Contains(before, a)
		})
		checks++
		switch {
		case before == nil || successor < 0:
			checks = 0
		case checks == addressChecks:
			return messageError{ErrLost, fmt.Sprintf("this host's address has changed from %s to %s: start gorun agent again", bound, now[successor])}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// assignedAddresses returns this host's addresses, including those of interfaces that are down.
func assignedAddresses() (all []netip.Addr) {
	addrs, _ := net.InterfaceAddrs() // on error, no address counts as new
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p.Addr().Unmap())
		}
	}
	return all
}
