package machine

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/launcher/words"
)

// CheckNICs returns an error if a --nic value is neither a valid interface name nor a subnet.
func CheckNICs(asked []string) error {
	for _, a := range asked {
		if strings.Contains(a, "/") {
			if _, err := netip.ParsePrefix(a); err != nil {
				return words.Refuse("--nic %s: want a subnet such as 10.0.0.0/8, or the name of an interface", a)
			}
		} else if a == "" || strings.ContainsAny(a, " \t\r\n") {
			return words.Refuse("--nic %q: want names of interfaces or subnets, such as eth0 or 10.0.0.0/8", a)
		}
	}
	return nil
}

// pick returns the address to listen on: the first of this host's addresses (have) that matches an interface name
// or subnet in asked. If like is a valid address, the result has the same address family. Otherwise IPv4 is
// preferred.
func pick(asked []string, have []address.Address, like netip.Addr) (string, error) {
	for _, six := range []bool{false, true} {
		if like.IsValid() && six != like.Is6() {
			continue
		}
		for _, want := range asked {
			subnet, err := netip.ParsePrefix(want)
			for _, a := range have {
				if a.IP.Is6() == six && (err != nil && a.NIC == want || err == nil && subnet.Contains(a.IP)) {
					return a.IP.String(), nil
				}
			}
		}
	}
	var list []string
	for _, a := range have {
		list = append(list, a.NIC+" "+a.IP.String())
	}
	return "", fmt.Errorf("no interface that is up matches --nic %s: this host has %s", strings.Join(asked, ","), strings.Join(list, ", "))
}

// OwnAddress returns the address of this host that matches the --nic values in asked. like is the address of a peer
// that will connect, or "" for any peer.
func OwnAddress(asked []string, like string) (string, error) {
	have, err := address.Own()
	if err != nil {
		return "", fmt.Errorf("--nic: %w", err)
	}
	// Link-local addresses such as fe80:: need a zone, so other hosts cannot use them.
	have = slices.DeleteFunc(have, func(a address.Address) bool { return a.IP.IsLinkLocalUnicast() })
	ip, _ := netip.ParseAddr(like)
	return pick(asked, have, ip.Unmap())
}

// RouteTo returns the local address that a connection to addr would use.
func RouteTo(addr string) (string, error) {
	c, err := net.Dial("udp", addr) // sends nothing
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }() // nothing was sent
	return c.LocalAddr().(*net.UDPAddr).IP.String(), nil
}
