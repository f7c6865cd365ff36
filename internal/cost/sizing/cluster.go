package sizing

import (
	"math"
	"time"

	"github.com/gorun-ml/gorun/topology"
)

// A Host describes one machine in a plan: how many of the job's ranks it runs, and its CPU cores and memory.
type Host struct {
	Ranks  int
	Cores  int
	Memory int64 // bytes
}

// A Cluster describes the hardware that a job is planned for: its hosts and the links between ranks.
type Cluster struct {
	Hosts []Host
	Links topology.Links
}

// Request returns a [Request] for a model description, with the total number of ranks and the maximum per host
// filled in from c.
func (c Cluster) Request() (r Request) {
	for _, h := range c.Hosts {
		r.Ranks, r.OnHost = r.Ranks+h.Ranks, max(r.OnHost, h.Ranks)
	}
	return r
}

// A site holds the properties of a cluster that the estimates use. Any rank may get any part of the model, so it
// takes the memory and cores per rank from the worst host.
type site struct {
	Request
	links   topology.Links
	hosts   []Host
	fewest  int     // ranks on the host with the fewest
	room    int64   // bytes per rank
	crowd   float64 // ranks per core
	addNS   float64
	between map[[4]int64]time.Duration // cached all-reduce predictions, which are slow to compute
}

func newSite(c Cluster, d *Description) *site {
	s := &site{
		Request: c.Request(), links: c.Links, hosts: c.Hosts, fewest: math.MaxInt, room: math.MaxInt64,
		addNS: d.AddNS, between: map[[4]int64]time.Duration{},
	}
	for _, h := range c.Hosts {
		s.room = min(s.room, h.Memory/int64(h.Ranks))
		s.fewest = min(s.fewest, h.Ranks)
		s.crowd = max(s.crowd, float64(h.Ranks)/float64(h.Cores))
	}
	return s
}

// shared returns the CPU nanoseconds for a shared-memory all-reduce of the given number of elements. If copies is
// set, the time includes copying the data between private and shared memory.
func (s *site) shared(ranks int, numbers float64, copies bool) float64 {
	// Adding a number reads eight bytes and writes four.
	l := topology.Links{Memory: topology.Memory{Tick: s.links.Memory.Tick, CoreGBps: 12 / s.addNS}}
	return float64(topology.SharedTime(ranks, int64(4*numbers), l, copies))
}

// bucket is the largest all-reduce, in bytes, that is predicted directly. Larger ones are extrapolated linearly.
const bucket = 16 << 20

// allReduce returns the predicted nanoseconds for an all-reduce of the given number of elements within one process
// group. It assumes that all such groups of the job run one concurrently. ranks is the size of a group, and stride
// is the difference between the ranks of consecutive members. local reports whether each group is on one host,
// where the CPUs do the work.
func (s *site) allReduce(ranks, stride int, numbers float64, copies bool) (ns float64, local bool) {
	together := max(1, s.OnHost/stride)
	if len(s.hosts) == 1 || ranks <= together {
		return s.shared(ranks, numbers, copies), true
	}
	bytes := min(int64(1)<<int(math.Ceil(math.Log2(max(4*numbers, 4)))), bucket)
	groups := max(1, s.OnHost/together) // that share a host's network
	key := [4]int64{int64(ranks), int64(together), int64(groups), bytes}
	if _, known := s.between[key]; !known {
		l := s.links
		l.NICGBps, l.HostGBps = l.NICGBps/float64(groups), l.HostGBps/float64(groups)
		w := topology.Uniform(ranks, (ranks+together-1)/together)
		s.between[key] = topology.Select(w, topology.Collective{Kind: topology.AllReduce}, bytes, l).Time
	}
	return float64(s.between[key]) * 4 * numbers / float64(bytes), false
}

// allGather returns the predicted nanoseconds in which the ranks of a group send their shares of the given number of
// elements to each other. That moves half as much data as an all-reduce. The arguments are those of allReduce.
func (s *site) allGather(ranks, stride int, numbers float64, copies bool) (ns float64, local bool) {
	ns, local = s.allReduce(ranks, stride, numbers, copies)
	return ns / 2, local
}

// allToAll returns the predicted nanoseconds for an exchange in which a rank sends the given number of elements,
// spread evenly over all ranks of the job. senders is the number of ranks per host that do so concurrently.
func (s *site) allToAll(senders int, numbers float64) float64 {
	ns := 2 * numbers * s.addNS * max(1, s.crowd) // the sender and the receiver each copy the data
	switch {
	case s.Ranks == 1:
		return ns
	case len(s.hosts) == 1:
		return ns + float64(s.links.Memory.Tick)
	}
	remote := 1 - float64(s.OnHost)/float64(s.Ranks)
	return ns + float64(s.links.Message(0, 1, int64(4*numbers*remote*float64(senders))))
}

// message returns the time to send the given number of elements to the next pipeline stage.
func (s *site) message(d Division, numbers float64) time.Duration {
	if d.ranks() <= s.OnHost {
		return s.links.Memory.Tick // the cores of both ends copy it, which counts as their work
	}
	return s.links.Message(0, 1, int64(4*numbers)*int64(min(d.Split, s.OnHost))) // all tensor-parallel ranks send concurrently
}
