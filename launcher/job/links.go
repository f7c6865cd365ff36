package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// The link between two hosts may be broken even though each of them reaches all other hosts, so gossip detects
// nothing. Reconnecting doesn't help then, and the job drops one of the two hosts.

const (
	// maxLinkFailures is how many times the connection between two hosts may fail before the job drops one of the
	// hosts. Failures count once per generation, and only while no step completes.
	maxLinkFailures = 2
	// linkLosses lengthens the cooldown of a host that was dropped because of a broken link: the host is treated as
	// if it had been lost this many times. It is still up, so it would otherwise be reused immediately.
	linkLosses = 7
)

// A link identifies the network path between two hosts by their names, in sorted order.
type link [2]string

func (l link) String() string { return l[0] + " and " + l[1] }

// linkOf returns the network link between the hosts of two worker processes, given their member IDs. ok is false if
// they are on the same host, or if either is unknown or has exited.
func (j *Job) linkOf(one, other string) (l link, ok bool) {
	a, b := j.members[one], j.members[other]
	if a == nil || b == nil || a.exited || b.exited || a.host == b.host {
		return l, false
	}
	return link{min(a.host, b.host), max(a.host, b.host)}, true
}

// linkFailures records the failures of a link since the last completed step.
type linkFailures struct {
	since       time.Time
	generations []uint64
	announced   bool
}

// unlink records that a rank failed to connect to a peer on another host. If the link between the two hosts fails
// repeatedly, one of them is treated as unreachable: the job waits as long as for such a host, and then drops it.
func (j *Job) unlink(s control.Stranded, now time.Time) {
	if j.steps > j.brokenAt {
		clear(j.broken) // the links have worked since
		j.brokenAt = j.steps
	}
	l, ok := j.linkOf(s.Member, s.Peer)
	if !ok {
		return
	}
	j.stuckFrom = 0 // the limit below replaces the one on attempts to reconnect
	if j.broken[l] == nil {
		j.broken[l] = &linkFailures{since: now}
	}
	f := j.broken[l]
	if slices.Contains(f.generations, s.Generation) {
		return
	}
	if f.generations = append(f.generations, s.Generation); len(f.generations) < maxLinkFailures {
		return
	}
	host := j.worse(l)
	cost := j.costOfHosts(func(site int) bool { return j.Sites[site] == host || j.isSilent(site) })
	limit, _ := j.silenceLimit(unreachableHost, cost)
	if now.Sub(f.since) >= limit {
		j.dropHostOf(l, now)
	} else if !f.announced {
		f.announced = true
		j.at(host).warn("hosts %s can't reach each other (%s)%s", l, words.Line(s.Detail), j.waitNote(irreversible, limit))
	}
}

// damage counts a rank's report of data that was corrupted in transit between two hosts. It warns at the 1st, 10th,
// 100th occurrence and so on.
func (j *Job) damage(s control.Stranded) {
	if len(s.Damaged) != 2 {
		return
	}
	l, ok := j.linkOf(s.Damaged[0], s.Damaged[1])
	if !ok {
		return
	}
	j.damaged[l]++
	for n := j.damaged[l]; n%10 == 0 || n == 1; n /= 10 {
		if n == 1 {
			j.at("").warn("data is corrupted in transit between %s (%s so far): no rank has used it; "+
				"check the cables and network cards", l, words.Plural(j.damaged[l], "damaged frame"))
			return
		}
	}
}

// dropHostOf treats one of a broken link's two hosts as lost.
func (j *Job) dropHostOf(l link, now time.Time) {
	host := j.worse(l)
	for other := range j.broken {
		if slices.Contains(other[:], host) {
			delete(j.broken, other)
		}
	}
	s := j.hostAt(slices.Index(j.Sites, host))
	j.hostLost(j.agentOf(host), fmt.Sprintf("%s can't reach each other, although both are up", l), now)
	s.losses = max(s.losses, linkLosses)
}

// agentOf returns the name of a host's agent.
func (j *Job) agentOf(host string) string {
	if s := j.hostRecords[slices.Index(j.Sites, host)]; s != nil && s.agent != "" {
		return s.agent
	}
	return host
}

// worse returns which of a broken link's two hosts the job should drop. It prefers to drop a host whose training
// state is replicated elsewhere, then the one with more broken links, then the one that runs the highest-numbered
// rank. It never returns the launcher's host.
func (j *Job) worse(l link) string {
	var broken, top [2]int
	for i, host := range l {
		for other := range j.broken {
			if slices.Contains(other[:], host) {
				broken[i]++
			}
		}
		for rank, m := range j.gen.Members {
			if j.members[m.ID].host == host {
				top[i] = rank
			}
		}
	}
	second := broken[1] > broken[0] || broken[1] == broken[0] && top[1] > top[0]
	if needed := j.onlyCopy(onHost(l[0])); needed != j.onlyCopy(onHost(l[1])) {
		second = needed
	}
	if l[0] == j.Host || l[1] != j.Host && second {
		return l[1]
	}
	return l[0]
}
