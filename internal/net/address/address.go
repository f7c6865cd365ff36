// Package address finds this host's IP addresses and chooses the one that other hosts can reach.
package address

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// An Address is an IP address of a host, with its network interface.
type Address struct {
	NIC     string
	IP      netip.Addr // never an IPv4-mapped IPv6 address
	Carrier bool       // the interface has a link, or does not need one
}

// Own returns the addresses of this host's interfaces that are up.
func Own() (all []Address, err error) {
	nics, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, n := range nics {
		if n.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, err := n.Addrs()
		if err != nil {
			continue // the interface has disappeared
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				all = append(all, Address{n.Name, p.Addr().Unmap(), n.Flags&net.FlagRunning != 0})
			}
		}
	}
	return all, nil
}

// Local reports whether ip is a loopback or unspecified address or one of a host's own addresses, which are listed
// in have. A connection to such an address stays on that host.
func Local(have []Address, ip netip.Addr) bool {
	ip = ip.Unmap()
	return ip.IsLoopback() || ip.IsUnspecified() ||
		slices.ContainsFunc(have, func(a Address) bool { return a.IP == ip.WithZone("") || a.IP == ip })
}

// virtualNICs lists name prefixes of interfaces to the host's own containers and virtual machines. Their addresses
// may be the same on every host.
var virtualNICs = []string{
	"docker", "br-", "virbr", "veth", "vmnet", "vboxnet", "lxc", "lxd", "incus", "podman",
	"cni", "cali", "flannel", "weave", "kube", "nodelocaldns",
}

// Reachable returns the one of a host's addresses (have) that other hosts are most likely to reach, or the zero
// Addr if there is none. It excludes loopback addresses, and link-local IPv6 addresses, which are usable only with
// the client's interface name.
func Reachable(have []Address) (best netip.Addr) {
	least := 0
	for _, a := range have {
		if a.IP.IsLoopback() || a.IP.IsUnspecified() || a.IP.IsMulticast() || a.IP.Is6() && a.IP.IsLinkLocalUnicast() {
			continue
		}
		doubt := 1
		for i, odd := range []bool{
			a.IP.Is6(), // prefer IPv4, as the rest of gorun does
			!a.Carrier,
			slices.ContainsFunc(virtualNICs, func(prefix string) bool { return strings.HasPrefix(a.NIC, prefix) }),
			a.IP.IsLinkLocalUnicast(),
		} {
			if odd {
				doubt += 1 << i
			}
		}
		if least == 0 || doubt < least {
			best, least = a.IP, doubt
		}
	}
	return best
}

// Stays reports whether host is a loopback address or "localhost".
func Stays(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// A Lookup resolves a host name, like net.Resolver.LookupNetIP.
type Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// Seen returns a name or address by which all hosts can reach host. This is normally host itself. The exception is
// a name other than "localhost" that resolves only to loopback, as a machine's own name does on Debian. Seen then
// returns the address that the callback outward provides.
func Seen(ctx context.Context, host string, lookup Lookup, outward func() netip.Addr) string {
	if _, err := netip.ParseAddr(host); err == nil || Stays(host) {
		return host
	}
	found, err := lookup(ctx, "ip", host)
	if err != nil || slices.ContainsFunc(found, func(ip netip.Addr) bool { return !ip.IsLoopback() }) {
		return host // a lookup error is reported when connecting
	}
	if own := outward(); own.IsValid() {
		return own.String()
	}
	return host
}

// Towards returns the local address that a connection to addr (HOST:PORT) would use. It sends no packets.
func Towards(d net.Dialer, addr string) (netip.Addr, error) {
	c, err := d.Dial("udp", addr)
	if err != nil {
		return netip.Addr{}, err
	}
	defer func() { _ = c.Close() }() // nothing was sent
	from, err := netip.ParseAddrPort(c.LocalAddr().String())
	return from.Addr().Unmap(), err
}

// Outward returns the local address on this host's default route. Without a default route, it returns the result of
// [Reachable]. It returns the zero Addr if other hosts cannot reach this one.
func Outward() netip.Addr {
	for _, nobody := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // documentation addresses (RFC 5737, 3849) take the default route
		if ip, err := Towards(net.Dialer{}, nobody); err == nil && !ip.IsLoopback() && !ip.IsLinkLocalUnicast() {
			return ip
		}
	}
	have, err := Own()
	if err != nil {
		return netip.Addr{}
	}
	return Reachable(have)
}
