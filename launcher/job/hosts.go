package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Place is where a candidate runs, as programs are told it.
type Place struct {
	Host                 string
	LocalRank, LocalSize int
	HostRank, HostsInUse int    // HOROVOD_CROSS_*: number of its host among those in use
	First                string // host of slot 0, where a gang meets
	WorldSize            int
}

// placeOf says where a slot's candidate runs: its rank among those of its host, in the order
// of slots. Spares come after all ranks and don't count.
func (j *Job) placeOf(i int) Place {
	p := Place{Host: j.Sites[j.slots[i].site], First: j.Sites[j.slots[0].site], WorldSize: j.NP}
	met := map[int]bool{}
	for k := range j.slots {
		site := j.slots[k].site
		if !met[site] {
			met[site] = true
			if k < j.NP || k <= i {
				p.HostsInUse = len(met)
			}
			if site == j.slots[i].site {
				p.HostRank = len(met) - 1
			}
		}
		if site == j.slots[i].site {
			if k < i {
				p.LocalRank++
			}
			if k < j.NP {
				p.LocalSize++
			}
		}
	}
	return p
}

// refuge is the host that takes a spare, or a slot whose own host is lost: the first of those with the
// most room or, where none has any, with the least beyond it. With all lost it doesn't
// matter: the job is about to end.
func (j *Job) refuge() int {
	room := make([]int, len(j.Sites))
	copy(room, j.Capacity)
	for i := range j.slots {
		if s := &j.slots[i]; !s.retired && !(s.current != nil && s.current.evicted) {
			room[s.site]--
		}
	}
	best := -1
	for site := range j.Sites {
		if j.usable(site) && (best < 0 || j.roomier(room, site, best)) {
			best = site
		}
	}
	return max(best, 0)
}

// hostLost takes all that ran on a host for dead, and moves it to other hosts. Who is only
// cut off notices that the broker is, and ends by itself.
func (j *Job) hostLost(host, why string, now time.Time) {
	site := j.siteOf(host)
	if _, known := j.lost[site]; known || site < 0 || j.phase == over {
		return
	}
	host = j.Sites[site]
	j.lost[site] = why
	j.forgive(now)
	together := j.lostTogether(site)
	j.strike(site, now)
	gone := Ending{Status: control.StatusNoHost, lost: why}
	j.endAgents(site) // who was only away for a while must not go on beside the others
	var there, ranks []*candidate
	for _, c := range j.candidates() {
		if c.host == host && !c.drained {
			there = append(there, c)
			if j.ranked(c) && !c.released && !c.exited {
				ranks = append(ranks, c)
			}
		}
	}
	if j.phase == training && len(ranks) > 0 {
		switch {
		case len(j.lost) == len(j.Sites) && !j.awaitsHosts():
			j.fail(Cause{Rank: -1, Host: host, Step: j.steps, Kind: control.KindHost, Detail: fmt.Sprintf("no host is left: %s was lost: %s", host, why)}, control.StatusNoHost, now)
		case j.elastic() && j.gen.ID > 0:
			j.at(host).warn("host %s was lost: %s: it had %s", host, why, words.Plural(len(ranks), "rank"))
		case len(j.lost) == len(j.Sites):
			j.short = now
			j.at(host).warn("host %s was lost: %s: no host is left: waiting up to %v for one, to go on from the newest checkpoint", host, why, j.ElasticTimeout)
		case j.hasJoined() && (together || slices.ContainsFunc(ranks, j.sameEvent)):
			j.at(host).warn("host %s was lost too: %s: starting its %s on other hosts", host, why, words.Plural(len(ranks), "rank"))
		case j.hasJoined() && j.restarts >= j.Restarts:
			ranks[0].end = gone
			j.blame(ranks[0], now)
		case j.hasJoined():
			j.restart(now)
			j.at(host).warn("host %s was lost: %s: starting its %s on other hosts (restart %d of %d)", host, why, words.Plural(len(ranks), "rank"), j.restarts, j.Restarts)
		default:
			j.at(host).warn("host %s was lost: %s", host, why)
		}
	}
	for _, c := range there {
		j.exited(c, gone, now)
		c.remedy = "" // said once for the host
		j.drained(c, c.tail)
	}
	j.fence(now)
}

// awaitsHosts says whether the job outlives the loss of all its hosts: others of the cluster, or the same
// once the network is whole again, start from its newest checkpoint.
func (j *Job) awaitsHosts() bool {
	return j.Joins && j.Checkpoint && j.gen.ID > 0 && j.ElasticTimeout > 0
}

// lostTogether says whether a host is lost when others were, and no step was done since: that is one
// fault, as where a switch fails. A host that is lost again meanwhile is another.
func (j *Job) lostTogether(site int) bool {
	since := func(s *hostRecord) bool { return s != nil && !s.lost.Before(j.outage.since) && s.losses > 0 }
	if j.outage.since.IsZero() || since(j.stays[site]) {
		return false
	}
	for other := range j.Sites {
		if since(j.stays[other]) {
			return true
		}
	}
	return false
}

// fence has no generation follow, and nothing started, as long as ranks that are out of sight
// may still train: a host that is cut off has no word of the next one. Where some rank lives
// that has their state, they can't, since it does no step with them.
func (j *Job) fence(now time.Time) {
	if j.phase != training || j.gen.ID == 0 || now.Before(j.fenced) {
		return
	}
	unseen := false
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; c.holds && !c.exited {
			return
		} else if c.holds && c.end.lost != "" {
			unseen = true
		}
	}
	if !unseen {
		return
	}
	j.fenced = now.Add(control.LeaseWithin)
	for i := range j.slots {
		if s := &j.slots[i]; !s.retired && s.current.exited {
			s.startAt = j.fenced
		}
	}
	j.at("").warn("no rank with the job's state is in sight: waiting %v for those that may live to have ended, then starting from the newest checkpoint", control.LeaseWithin)
}

// hold notes that all ranks of the newest generation have the job's state, for all that is
// known: it has done a step, or none of them had one and it begins anew.
func (j *Job) hold() {
	j.held = true
	for _, m := range j.gen.Members {
		j.members[m.ID].holds = true
	}
}
