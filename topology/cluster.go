package topology

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A Cluster describes a hypothetical cluster for performance predictions. All hosts have the same number of ranks,
// and all racks have the same number of hosts.
//
//	          rack 0                   rack 1         uplink of a rack:
//	         ┌──┴──┐                  ┌──┴──┐           hosts × rate ÷ oversubscription
//	host  0  1  2 …  31           32  33 … 63         link of a host: rate
//	rank  0–7 8–15                                    inside a host: Inside
type Cluster struct {
	Hosts, Ranks     int           // number of hosts, and ranks per host
	GBps             float64       // bandwidth of a host's link, per direction
	Latency          time.Duration // between ranks on different hosts
	Rack             int           // hosts per switch; 0 means a single switch
	Oversubscription float64       // total bandwidth of a rack's hosts divided by its uplink's; 0 means 1
	Inside           Links         // costs within a host, and per-message costs at the endpoints
}

// Limits on a Cluster, so that a typo does not cause an hour-long simulation.
const (
	maxRanks = 1 << 16
	maxGBps  = 1e6
)

// Check returns an error if c is invalid.
func (c Cluster) Check() error {
	switch {
	case c.Hosts < 1 || c.Ranks < 1 || c.Hosts > maxRanks || c.Ranks > maxRanks || c.Hosts*c.Ranks > maxRanks:
		return fmt.Errorf("topology: %d hosts of %d ranks: want 1 to %d ranks in all", c.Hosts, c.Ranks, maxRanks)
	case !(c.GBps > 0 && c.GBps <= maxGBps):
		return fmt.Errorf("topology: links of %g GB/s: want more than 0 and at most %g", c.GBps, float64(maxGBps))
	case c.Latency < 0 || c.Latency > time.Minute:
		return fmt.Errorf("topology: a latency of %v: want 0 to 1m", c.Latency)
	case c.Rack < 0:
		return fmt.Errorf("topology: racks of %d hosts: want 1 or more, or 0 for one switch", c.Rack)
	case c.Oversubscription != 0 && !(c.Oversubscription >= 1 && c.Oversubscription <= 1000):
		return fmt.Errorf("topology: an oversubscription of %g: want 1 to 1000", c.Oversubscription)
	}
	return nil
}

// World returns the cluster's ranks, with consecutive ranks on the same host.
func (c Cluster) World() World { return Uniform(c.Hosts*c.Ranks, c.Hosts) }

// Links returns the cluster's communication cost model.
func (c Cluster) Links() Links {
	l := c.Inside
	l.Remote, l.NICGBps = Link{c.Latency, c.GBps}, c.GBps
	if c.Rack > 0 && c.Rack < c.Hosts {
		l.Racks = make([]int, c.Hosts)
		for h := range l.Racks {
			l.Racks[h] = h / c.Rack
		}
		l.RackGBps = float64(c.Rack) * c.GBps / max(1, c.Oversubscription)
	}
	return l
}

// Of returns the cluster resized to the given number of ranks, on as few hosts as possible. The ranks must fit on
// one host or fill a whole number of hosts.
func (c Cluster) Of(ranks int) (Cluster, error) {
	switch {
	case ranks >= 1 && ranks <= c.Ranks:
		c.Hosts, c.Ranks = 1, ranks
	case ranks > 0 && ranks%c.Ranks == 0:
		c.Hosts = ranks / c.Ranks
	default:
		return c, fmt.Errorf("topology: %d ranks on hosts of %d: must fit on one host or be a multiple of the ranks per host", ranks, c.Ranks)
	}
	return c, nil
}

// String formats c in the syntax that [ParseCluster] accepts.
func (c Cluster) String() string {
	s := fmt.Sprintf("%dx%d rate=%sGB/s latency=%v", c.Hosts, c.Ranks, strconv.FormatFloat(c.GBps, 'g', -1, 64), c.Latency)
	if c.Rack > 0 {
		s += fmt.Sprintf(" rack=%d", c.Rack)
	}
	if c.Oversubscription > 0 {
		s += " oversubscription=" + strconv.FormatFloat(c.Oversubscription, 'g', -1, 64)
	}
	if c.Inside.Cores > 0 {
		s += fmt.Sprintf(" cores=%d", c.Inside.Cores)
	}
	if m := c.Inside.Memory.GBps; m > 0 {
		s += fmt.Sprintf(" memory=%sGB/s", strconv.FormatFloat(m, 'g', -1, 64))
	}
	return s
}

// ParseCluster parses a cluster description. It starts with HOSTSxRANKS, where RANKS is per host and defaults to 1.
// Optional name=value settings follow in any order, separated by spaces or commas. The default network is 10 Gbit/s
// Ethernet.
//
//	128x8 rate=100Gbit/s latency=5us rack=32 oversubscription=4 cores=96 memory=200GB/s
//	128x8,rate=12.5GB/s
//
// Rates are in bit/s, kbit/s, Mbit/s, Gbit/s, MB/s or GB/s. After framing overhead, a 1 Gbit/s link carries at most
// 0.112 GB/s.
func ParseCluster(text string) (Cluster, error) {
	c := Cluster{GBps: TenGigabit().NICGBps, Latency: TenGigabit().Remote.Latency, Inside: inside(Loopback().Memory.GBps)}
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' || r == '\t' || r == '\n' })
	if len(words) == 0 {
		return c, errors.New("topology: empty cluster description: want something like 128x8 rate=10Gbit/s")
	}
	hosts, ranks, found := strings.Cut(words[0], "x")
	var err, err2 error
	c.Hosts, err = strconv.Atoi(hosts)
	c.Ranks, err2 = 1, nil
	if found {
		c.Ranks, err2 = strconv.Atoi(ranks)
	}
	if err != nil || err2 != nil {
		return c, fmt.Errorf("topology: cluster %q: must start with the number of hosts and the ranks per host, like 128x8", words[0])
	}
	seen := make(map[string]bool)
	for _, word := range words[1:] {
		name, value, found := strings.Cut(word, "=")
		if !found {
			return c, fmt.Errorf("topology: cluster: %q: want name=value, where name is one of %s", word, clusterNames)
		}
		if seen[name] {
			return c, fmt.Errorf("topology: cluster: %s is given twice", name)
		}
		seen[name] = true
		if err := c.set(name, value); err != nil {
			return c, err
		}
	}
	return c, c.Check()
}

const clusterNames = "rate, latency, rack, oversubscription, cores, memory"

// inside returns the costs within a host whose ranks communicate through memory with the given total bandwidth.
// Each byte takes four memory accesses: a read and a write for the transfer, and a read and a write for the
// reduction.
func inside(gbps float64) Links {
	l := TenGigabit()
	l.Local = Link{Latency: time.Microsecond}
	l.HostGBps = gbps / 4
	l.Memory.GBps = gbps
	return l
}

func (c *Cluster) set(name, value string) (err error) {
	want := ""
	switch name {
	case "rate":
		c.GBps, err = parseRate(value)
		want = "a rate like 10Gbit/s or 1.25GB/s"
	case "latency":
		c.Latency, err = time.ParseDuration(value)
		want = "a duration like 30us"
	case "rack":
		c.Rack, err = strconv.Atoi(value)
		want = "the number of hosts per switch"
	case "oversubscription":
		c.Oversubscription, err = strconv.ParseFloat(value, 64)
		want = "a number of at least 1"
	case "cores":
		if c.Inside.Cores, err = strconv.Atoi(value); err == nil && (c.Inside.Cores < 0 || c.Inside.Cores > maxRanks) {
			err = strconv.ErrRange
		}
		want = "the number of cores per host, or 0 for unlimited"
	case "memory":
		var gbps float64
		if gbps, err = parseRate(value); err == nil && !(gbps > 0 && gbps <= maxGBps) {
			err = strconv.ErrRange
		}
		cores := c.Inside.Cores
		c.Inside = inside(gbps)
		c.Inside.Cores = cores
		want = "a host's total memory bandwidth, like 100GB/s"
	default:
		return fmt.Errorf("topology: cluster: unknown setting %q; choose one of %s", name, clusterNames)
	}
	if err != nil {
		return fmt.Errorf("topology: cluster: %s=%s: want %s", name, value, want)
	}
	return nil
}

// parseRate parses a rate and returns it in GB/s.
func parseRate(text string) (float64, error) {
	for _, unit := range rateUnits {
		if number, found := strings.CutSuffix(text, unit.name); found {
			x, err := strconv.ParseFloat(number, 64)
			if err == nil && (math.IsNaN(x) || x < 0) {
				err = strconv.ErrRange
			}
			return x * unit.gbps, err
		}
	}
	return 0, strconv.ErrSyntax
}

// rateUnits lists the units that parseRate accepts, with their values in GB/s. A unit must come before any unit
// that is a suffix of it.
var rateUnits = []struct {
	name string
	gbps float64
}{{"Gbit/s", 1. / 8}, {"Mbit/s", 1e-3 / 8}, {"kbit/s", 1e-6 / 8}, {"bit/s", 1e-9 / 8}, {"GB/s", 1}, {"MB/s", 1e-3}}
