package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/launcher/machine"
)

// listenFor chooses the address that the job listens on at this host. Unless --bind or --nic is given, it is the
// source address of connections to the other hosts.
func (l *launch) listenFor(s *sites) (err error) {
	defer func() { err = l.sourced(err) }()
	if len(l.NICs) > 0 {
		if l.Bind, err = machine.OwnAddress(l.NICs, ""); err != nil {
			return refuse("host %s: %v", l.host, err)
		}
		return nil
	}
	others := s.others
	if l.elastic() { // the job may grow onto any listed host
		others = nil
		for _, h := range s.listed {
			if h.Name != l.host {
				others = append(others, h.Name)
			}
		}
	}
	if len(others) == 0 || l.BindSet {
		return nil
	}
	first := ""
	for _, host := range others {
		own, err := l.routeTo(s, host)
		switch {
		case err != nil && l.toleratesDownHosts(): // a cloud removes the name of a stopped machine
			s.down = append(s.down, failure{host, errors.New(strings.TrimPrefix(err.Error(), "host "))})
		case err != nil:
			return &Refusal{Status: control.StatusNoHost, Text: err.Error()}
		case first != "" && own != l.Bind:
			return refuse("hosts %s and %s are reached from different addresses of this host, %s and %s: "+
				"use --bind to choose one that all hosts can reach", first, host, l.Bind, own)
		default:
			first, l.Bind = cmp.Or(first, host), own
		}
	}
	if first != "" {
		return nil
	}
	if own := address.Outward(); own.IsValid() { // for the hosts that come up later
		l.Bind = own.String()
	}
	return nil
}

// routeTo returns the source address of connections to a listed host.
func (l *launch) routeTo(s *sites, host string) (string, error) {
	addr, err := l.addrOfName(s, host)
	if err != nil {
		return "", err
	}
	own, err := machine.RouteTo(net.JoinHostPort(addr, "9"))
	if err != nil {
		return "", fmt.Errorf("host %s: %w: check its name and the network, or set this host's address with --bind", host, err)
	}
	return own, nil
}

// WayOut returns the local address used to reach the first of the named hosts that can be resolved and routed to.
// If there is none, it returns the loopback address.
func WayOut(names []string, addr func(host string) (string, error)) string {
	for _, host := range names {
		there, err := addr(host)
		if err != nil {
			continue
		}
		if own, err := machine.RouteTo(net.JoinHostPort(there, "9")); err == nil {
			return own
		}
	}
	return DefaultBind
}
