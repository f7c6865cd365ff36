package topology

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// A Link models the connection between two ranks. A message takes Latency plus its size divided by GBps. GBps is in
// units of 1e9 bytes per second, and 0 means unlimited.
type Link struct {
	Latency time.Duration
	GBps    float64
}

// Links is the communication cost model of a world. It is based on LogGP, which has a latency, an overhead per
// message and a gap per byte (Alexandrov, Ionescu, Schauser and Scheiman, LogGP: Incorporating Long Messages into
// the LogP Model, SPAA 1995). Links adds contention for the resources that the ranks of a host share. It also
// models messages that are split into pieces, so that a large message is reduced and forwarded while it is still
// arriving.
//
// A zero cost means free, and a zero rate means unlimited. [Fit] derives the parameters from these measurements:
//
//	Latency, GBps   ping-pong between two ranks on an idle system; half a round trip
//	                takes Latency + 2·Overhead + bytes/GBps
//	Overhead        the interval between messages in a one-way burst of small messages
//	CopyGBps        all ranks send large messages to their neighbor concurrently and keep
//	                all cores busy; a byte then takes 2/CopyGBps of core time
//	HostGBps        the host's total throughput in the same test
//	NICGBps         the same test between hosts, counting one direction
//	FoldGBps        one core reduces a piece that is in the cache
type Links struct {
	Local  Link            // between ranks on the same host
	Remote Link            // between ranks on different hosts
	Pairs  map[[2]int]Link // overrides Remote for a (from, to) pair of hosts, numbered as in World.Hosts

	Overhead time.Duration // CPU time per message or piece, at both the sender and the receiver
	CopyGBps float64       // rate at which one core copies message data, at both the sender and the receiver
	FoldGBps float64       // rate at which one rank reduces received data
	Cores    int           // cores per host, which bear the three costs above; 0 means unlimited
	HostGBps float64       // total bandwidth for messages within a host
	NICGBps  float64       // a host's network bandwidth, per direction

	Racks    []int   // rack of each host, indexed as in World.Hosts; nil means a single switch
	RackGBps float64 // a rack's uplink bandwidth, per direction

	// Handoff is the extra overhead per message in a plan with several tracks. It models goroutines that block and
	// wake each other. If Cores is set, the copy cost of such plans also doubles, because data moves between the
	// goroutines' caches.
	Handoff time.Duration

	PieceBytes  int64 // maximum frame payload (see Piece); 0 means that messages are not split
	InlineBytes int64 // if a rank's messages are at most this size, each step sends first and then receives

	Memory Memory // costs of operations in shared memory
}

// Values of Links.PieceBytes, Links.InlineBytes and Links.Handoff. They describe how package collective runs plans,
// so they are the same for every network.
const (
	pieceBytes  = 256 << 10
	inlineBytes = 8 << 10
	handoff     = 30 * time.Microsecond
)

// Renumbered returns a copy of l with the hosts renumbered. to[h] is the new number of host h, or negative to drop
// that host.
func (l Links) Renumbered(to []int) Links {
	pairs, racks := l.Pairs, l.Racks
	l.Pairs = nil
	if pairs != nil {
		l.Pairs = map[[2]int]Link{}
	}
	for hosts, link := range pairs {
		if hosts[0] < len(to) && hosts[1] < len(to) && to[hosts[0]] >= 0 && to[hosts[1]] >= 0 {
			l.Pairs[[2]int{to[hosts[0]], to[hosts[1]]}] = link
		}
	}
	l.Racks = nil
	if racks != nil {
		l.Racks = make([]int, len(racks))
	}
	for host, rack := range racks {
		if host < len(to) && to[host] >= 0 {
			l.Racks[to[host]] = rack
		}
	}
	return l
}

// divided reports whether the network limits a single connection to well below a host's bandwidth.
func (l *Links) divided() bool {
	held := func(k Link) bool { return k.GBps > 0 && 3*k.GBps < 2*l.NICGBps }
	for _, k := range l.Pairs {
		if held(k) {
			return true
		}
	}
	return len(l.Pairs) == 0 && held(l.Remote)
}

// inTracks returns a copy of l with the extra costs (see Links.Handoff) of a plan that runs several tracks
// concurrently.
func (l *Links) inTracks() *Links {
	turned := *l
	turned.Overhead += l.Handoff
	if l.Cores > 0 {
		turned.CopyGBps /= 2
	}
	return &turned
}

// Loopback returns the cost model for loopback TCP on one host with few cores. Each byte is copied into and out of
// the kernel, and each message costs a wakeup.
func Loopback() Links {
	return Links{
		Local: Link{10 * time.Microsecond, 4}, Remote: Link{10 * time.Microsecond, 4},
		Overhead: 3 * time.Microsecond, CopyGBps: 4.4, FoldGBps: 5.8, Cores: 2,
		HostGBps: 4.4, NICGBps: 4.4,
		Handoff: handoff, PieceBytes: pieceBytes, InlineBytes: inlineBytes,
		Memory: Memory{Tick: 300 * time.Nanosecond, GBps: 30, CoreGBps: 16},
	}
}

// Gigabit returns the cost model for hosts connected by 1 Gbit/s Ethernet.
func Gigabit() Links { return ethernet(60*time.Microsecond, 0.112) }

// TenGigabit returns the cost model for hosts connected by 10 Gbit/s Ethernet.
func TenGigabit() Links { return ethernet(30*time.Microsecond, 1.12) }

// ethernet returns the cost model for hosts connected by Ethernet with the given latency and bandwidth. It starts
// from Loopback but removes that model's limit of two cores per host, because cluster hosts have more.
func ethernet(latency time.Duration, gbps float64) Links {
	l := Loopback()
	l.Remote, l.NICGBps = Link{latency, gbps}, gbps
	l.Cores = 0
	return l
}

// Network returns a predefined cost model by name: "loopback", "1g" or "10g".
func Network(name string) (Links, error) {
	names := make([]string, len(networks))
	for i, n := range networks {
		if n.name == name {
			return n.links(), nil
		}
		names[i] = n.name
	}
	return Links{}, fmt.Errorf("topology: unknown network %q; choose one of %s", name, strings.Join(names, ", "))
}

var networks = []struct {
	name  string
	links func() Links
}{{"loopback", Loopback}, {"1g", Gigabit}, {"10g", TenGigabit}}

// between returns the link between two hosts, which may be the same host.
func (l *Links) between(from, to int) Link {
	if from == to {
		return l.Local
	}
	if link, fitted := l.Pairs[[2]int{from, to}]; fitted {
		return link
	}
	return l.Remote
}

// Message returns the predicted time to send one message of the given size between two hosts on an idle network.
// The hosts may be the same.
func (l *Links) Message(from, to int, bytes int64) time.Duration {
	link := l.between(from, to)
	return link.Latency + 2*l.Overhead + duration(transferNs(bytes, link.GBps))
}

// rack returns the rack of a host, or 0 if none is specified.
func (l *Links) rack(host int) int {
	if host < len(l.Racks) {
		return l.Racks[host]
	}
	return 0
}

// transferNs returns the nanoseconds needed to move bytes at the given rate. 1 GB/s is one byte per nanosecond.
func transferNs(bytes int64, gbps float64) float64 {
	if gbps <= 0 {
		return 0
	}
	return float64(bytes) / gbps
}

// gap returns the nanoseconds per byte at the given rate.
func gap(gbps float64) float64 { return transferNs(1, gbps) }

// duration converts nanoseconds to a Duration, rounding up.
func duration(ns float64) time.Duration {
	if ns >= math.MaxInt64 {
		return math.MaxInt64
	}
	return time.Duration(math.Ceil(ns))
}
