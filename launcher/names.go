package launcher

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// All names and addresses of a host must be recognized as the same host. Its ranks share devices and memory, which
// they index by LOCAL_RANK, and the local host needs no ssh.

// A Route is where ssh connects for a given host name or alias, according to the ssh configuration.
type Route struct {
	Host string // name or address that ssh connects to
	Port string // "" if ssh doesn't report it
	Via  string // jump host or proxy command; "" for none
}

const (
	lookupWithin  = 5 * time.Second // timeout for resolving one name
	lookupsAtOnce = 16
)

// A destination is what a name in the job's host list resolves to: its target in the ssh configuration, and that
// target's IP addresses.
type destination struct {
	route Route
	addrs []netip.Addr
	err   error // the lookup error
}

// isHere reports whether name, which resolved to p, refers to the local host. The slice have lists the local
// addresses. An ssh alias with a nonstandard port counts as another host, because it may be a container whose port
// is published on this one.
func (p destination) isHere(name string, have []address.Address) bool {
	alias := !strings.EqualFold(p.route.Host, name)
	literal, err := netip.ParseAddr(p.route.Host)
	switch {
	case p.route.Via != "" || strings.Contains(name, "@"): // a proxy, or a different user
		return false
	case alias && p.route.Port != "" && p.route.Port != sshPort:
		return false
	case alias && p.route.Port == "" && err == nil && literal.IsLoopback():
		return false // without the port, this could be a tunnel
	}
	return slices.ContainsFunc(p.addrs, func(ip netip.Addr) bool { return address.Local(have, ip) })
}

const sshPort = "22"

// same reports whether p and q are the same host. They must share an address, the port and the proxy.
func (p destination) same(q destination) bool {
	return p.route.Port == q.route.Port && p.route.Via == q.route.Via && slices.ContainsFunc(p.addrs, func(ip netip.Addr) bool {
		return !ip.IsLoopback() && slices.Contains(q.addrs, ip)
	})
}

// ownName reports whether name refers to this host, without a DNS lookup.
func ownName(name, host string, have []address.Address) bool {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	host = strings.ToLower(host)
	if ip, err := netip.ParseAddr(name); err == nil {
		return address.Local(have, ip)
	}
	short, _, _ := strings.Cut(host, ".")
	return name == host || name == short || slices.Contains([]string{"localhost", "localhost.localdomain", "ip6-localhost"}, name)
}

// withoutUser strips a user@ prefix that names the current user.
func withoutUser(name string) string {
	who, host, found := strings.Cut(name, "@")
	if !found {
		return name
	}
	if self, err := user.Current(); err == nil && self.Username == who {
		return host
	}
	return name
}

// identify returns a copy of a host list in which entries for the same host are merged. Entries for the local host
// are renamed to the value of the host parameter. Any other host keeps its first listed name.
//
// The slice have lists the local addresses, and the map places holds the names resolved so far. Two remote names
// are merged only if both are in that map.
func identify(all []hosts.Host, host string, have []address.Address, places map[string]destination) []hosts.Host {
	all = slices.Clone(all)
	for i := range all {
		name := all[i].Name
		p, found := places[name]
		if plain := withoutUser(name); name == host || ownName(plain, host, have) || found && p.isHere(plain, have) {
			all[i].Name = host
			continue
		}
		for _, before := range all[:i] {
			if found && p.same(places[before.Name]) {
				all[i].Name = before.Name
				break
			}
		}
	}
	return hosts.Merge(all)
}

// Identify returns a copy of a host list in which entries for the same host are merged. The host parameter is the
// name to use for the local host. The function route looks up the other names in the ssh configuration.
func Identify(all []hosts.Host, host string, route func(string) Route) ([]hosts.Host, error) {
	have, err := address.Own()
	if err != nil {
		return nil, err
	}
	places := map[string]destination{}
	var names []string
	for _, h := range identify(all, host, have, places) {
		if h.Name != host {
			names = append(names, h.Name)
		}
	}
	lookUp(places, names, route)
	return identify(all, host, have, places), nil
}

// lookUp concurrently resolves the host names that are not yet in the map places, and adds the results to that map.
// The function route looks up a name in the ssh configuration. If route is nil, lookUp does nothing. It reports
// whether it added any name.
func lookUp(places map[string]destination, names []string, route func(string) Route) bool {
	if route == nil {
		return false // a scheduler or a cluster has one name for each host
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, known := places[name]; return known })
	found := make([]destination, len(names))
	var all sync.WaitGroup
	room := make(chan struct{}, lookupsAtOnce)
	for i, name := range names {
		room <- struct{}{}
		all.Go(func() {
			found[i] = lookUpOne(route(name))
			<-room
		})
	}
	all.Wait()
	for i, name := range names {
		places[name] = found[i]
	}
	return len(names) > 0
}

func lookUpOne(route Route) destination {
	ctx, cancel := context.WithTimeout(context.Background(), lookupWithin)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", route.Host)
	for i, ip := range addrs {
		addrs[i] = ip.Unmap()
	}
	return destination{route, addrs, err}
}

// machineID returns an ID shared by all processes with the same kernel, network namespace and PID namespace, or ""
// if it is unavailable. Two containers on one machine have different IDs.
func machineID() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	id := strings.TrimSpace(string(boot))
	for _, kind := range []string{"net", "pid"} {
		space, err := os.Readlink("/proc/self/ns/" + kind)
		if err != nil {
			return ""
		}
		id += " " + space
	}
	return id
}

// reachedAs returns this host's machineID if sshd started this agent, and "" otherwise. The launcher uses the ID to
// detect two names for one host. Hosts named by a scheduler or a cluster have only one name, so they need no ID.
func reachedAs(lookup func(string) (string, bool)) string {
	if from, _ := lookup("SSH_CONNECTION"); from == "" {
		return ""
	}
	return machineID()
}

// unite merges hosts whose agents report the same machineID, as happens when a machine has a different name on each
// network. The redundant agents get no ranks.
func (l *launch) unite(s *sites) error {
	if l.Reach.Route == nil {
		return nil // each name is a cluster agent with its own slots
	}
	first := map[string]string{machineID(): l.host}
	united := false
	for i := range s.listed {
		h := &s.listed[i]
		machine := s.hello[h.Name].Machine
		if machine == "" {
			continue
		}
		if name, known := first[machine]; known && name != h.Name {
			h.Name, united = name, true
			continue
		}
		first[machine] = h.Name
	}
	if !united {
		return nil
	}
	s.listed = hosts.Merge(s.listed)
	return l.place(s)
}

// addrOfName returns the network address for a name in the job's host list.
func (l *launch) addrOfName(s *sites, name string) (string, error) {
	if p, found := s.places[name]; found {
		if p.err != nil || len(p.addrs) == 0 {
			return "", fmt.Errorf("host %s: its name does not resolve: %w", name, p.err)
		}
		return p.addrs[0].String(), nil
	}
	if l.Reach.Addr != nil {
		return l.Reach.Addr(name)
	}
	return name, nil
}
