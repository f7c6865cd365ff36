package cluster

import (
	"net"
	"strconv"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// OwnAddress returns this host's address on the route to the hosts in join. Failing that, it returns the address at
// which other hosts can reach this host, or 127.0.0.1 if there is none. It sends no packets.
func OwnAddress(join []string) string {
	for _, addr := range join {
		host, port, err := splitAddr(addr)
		if err != nil {
			continue
		}
		own, err := address.Towards(net.Dialer{Timeout: dialBound}, net.JoinHostPort(host, strconv.Itoa(port)))
		switch {
		case err != nil || own.IsLinkLocalUnicast() && own.Is6(): // other hosts can't use a link-local address without a zone
		case own.IsLoopback() && !address.Stays(host): // the list is shared by all hosts, and this entry is this host
		default:
			return own.String()
		}
	}
	if own := address.Outward(); own.IsValid() {
		return own.String()
	}
	return "127.0.0.1"
}

// externalAddr returns the IP address at which to contact a host named in --join, given the ip that its name
// resolved to. That is normally ip. However, this host's own name may resolve to a loopback address, on which the
// daemon does not listen. externalAddr then returns the daemon's address.
func (d *Daemon) externalAddr(host, ip string) string {
	own, _, _ := net.SplitHostPort(d.Addr()) // always a valid address
	if address.Stays(ip) && !address.Stays(host) && !address.Stays(own) {
		return own
	}
	return ip
}

// splitAddr parses a daemon's gossip address, HOST[:PORT].
func splitAddr(addr string) (host string, port int, err error) {
	host, port, err = hosts.ParseAddress(addr)
	if err != nil || port == 65535 { // the control port is port+1
		return "", 0, usage("--join %q: want HOST or HOST:PORT", addr)
	}
	if port == 0 {
		port = DefaultPort
	}
	return host, port, nil
}
