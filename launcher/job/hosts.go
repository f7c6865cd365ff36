package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Place is a worker process's position among the job's hosts, which the program receives in variables such as
// LOCAL_RANK and WORLD_SIZE.
type Place struct {
	Host                 string
	LocalRank, LocalSize int
	HostRank, HostsInUse int    // HOROVOD_CROSS_RANK and HOROVOD_CROSS_SIZE
	First                string // host of slot 0, which becomes MASTER_ADDR
	WorldSize            int
}

// places returns the host, local rank and related values for the worker process in each slot. Local ranks follow
// the order of slots. Spares come after all ranks, and don't count toward the world size or the local size.
func (j *Job) places() []Place {
	type hostUse struct{ number, processes, ranks int }
	all, uses := make([]Place, len(j.slots)), make([]hostUse, len(j.Sites))
	hosts, hostsOfRanks := 0, 0
	for i, s := range j.slots {
		use := &uses[s.site]
		if use.processes == 0 {
			use.number = hosts
			hosts++
		}
		all[i] = Place{
			Host: j.Sites[s.site], LocalRank: use.processes, HostRank: use.number, HostsInUse: hosts,
			First: j.Sites[j.slots[0].site], WorldSize: j.NP,
		}
		use.processes++
		if i < j.NP {
			use.ranks++
			hostsOfRanks = hosts
		}
	}
	for i, s := range j.slots {
		all[i].LocalSize, all[i].HostsInUse = uses[s.site].ranks, max(all[i].HostsInUse, hostsOfRanks)
	}
	return all
}

// GangHosts returns the host of each rank, for as long as all ranks start together. It returns nil once the program
// uses the worker API. Processes then start one at a time, and some ranks may have no host yet.
func (j *Job) GangHosts() []string {
	if j.hasJoined() || len(j.gangHosts) < j.NP {
		return nil
	}
	return j.gangHosts[:j.NP]
}

// pickHost returns the index of the host on which to start a spare or an additional process, or to replace a
// process whose host is lost. It picks the first host with the most free slots, or else the least oversubscribed
// one. If all hosts are lost, the job is about to end and the result doesn't matter.
func (j *Job) pickHost() int {
	room := make([]int, len(j.Sites))
	copy(room, j.Capacity)
	for i := range j.slots {
		if s := &j.slots[i]; !s.retired && !(s.current != nil && s.current.evicted) {
			room[s.site]--
		}
	}
	best, shunned := -1, j.shunned()
	for site := range j.Sites {
		if j.usable(site) && (best < 0 || roomier(room, shunned, site, best)) {
			best = site
		}
	}
	return max(best, 0)
}

// hostLost marks all worker processes on a lost host as dead, and replaces them on other hosts or fails the job. A
// process that is only partitioned notices the loss of the broker and exits by itself.
func (j *Job) hostLost(host, why string, now time.Time) {
	site := j.siteOf(host)
	if _, known := j.lost[site]; known || site < 0 || j.phase == over {
		return
	}
	host = j.Sites[site]
	if s := j.silenceOf(site); s != nil && s.kind == unreachableHost {
		j.isolatedUntil = later(j.isolatedUntil, s.since.Add(j.HostTimeout))
	}
	j.lost[site] = why
	j.forgive(now)
	together := j.lostTogether(site)
	j.countLoss(site, now)
	gone := Ending{Status: control.StatusNoHost, lost: why}
	j.endAgents(site) // if the host returns, its old ranks must not keep running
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
			detail := fmt.Sprintf("no host is left: %s was lost: %s", host, why)
			j.fail(Cause{Rank: -1, Host: host, Step: j.steps, Kind: control.KindHost, Detail: detail}, control.StatusNoHost, now)
		case j.elastic() && j.gen.ID > 0:
			j.at(host).warn("host %s was lost: %s: it had %s", host, why, words.Plural(len(ranks), "rank"))
		case len(j.lost) == len(j.Sites):
			j.short = now
			j.at(host).warn("host %s was lost: %s: no host is left: waiting up to %v for one, to resume from the newest checkpoint",
				host, why, j.ElasticTimeout)
		case j.hasJoined() && (together || slices.ContainsFunc(ranks, j.sameEvent)):
			j.at(host).warn("host %s was lost too: %s: starting its %s on other hosts", host, why, words.Plural(len(ranks), "rank"))
		case j.hasJoined() && j.restarts >= j.restartLimit():
			ranks[0].end = gone
			j.blame(ranks[0], now)
		case j.hasJoined():
			j.restart(now)
			j.at(host).warn("host %s was lost: %s: starting its %s on other hosts (restart %d of %d)",
				host, why, words.Plural(len(ranks), "rank"), j.restarts, j.restartLimit())
		default:
			j.at(host).warn("host %s was lost: %s", host, why)
		}
	}
	for _, c := range there {
		j.exited(c, gone, now)
		c.remedy = "" // logged once for the whole host
		j.drained(c, c.tail)
	}
	j.fence(now)
}

// awaitsHosts reports whether the job would wait for hosts, rather than fail, if it lost all of them. It would then
// resume from its newest checkpoint, on other cluster hosts or on the same ones after a network partition heals.
func (j *Job) awaitsHosts() bool {
	return j.Joins && j.Checkpoint && j.gen.ID > 0 && j.ElasticTimeout > 0
}

// lostTogether reports whether the loss of the given host is part of an ongoing fault, because another host was
// lost since training was interrupted. A failed switch, for example, takes several hosts with it but counts as one
// fault. A second loss of the same host counts as a new fault.
func (j *Job) lostTogether(site int) bool {
	since := func(s *hostRecord) bool { return s != nil && !s.lost.Before(j.outage.since) && s.losses > 0 }
	if j.outage.since.IsZero() || since(j.hostRecords[site]) {
		return false
	}
	for other := range j.Sites {
		if since(j.hostRecords[other]) {
			return true
		}
	}
	return false
}

// fence prevents split-brain training. Ranks on a partitioned host would not learn of a new generation, and may
// keep training until their lease expires. fence therefore blocks new generations and new processes for that long
// (control.LeaseWithin, after what is left of Rules.HostTimeout).
//
// It does nothing if a reachable rank also holds training state, because the unreachable ranks can't complete a
// step without that rank.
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
	j.fenced = later(now, j.isolatedUntil).Add(control.LeaseWithin)
	for i := range j.slots {
		if s := &j.slots[i]; !s.retired && s.current.exited {
			s.startAt = j.fenced
		}
	}
	j.at("").warn("no rank with the job's state is reachable: waiting %v for any survivors to exit, "+
		"then resuming from the newest checkpoint", round(j.fenced.Sub(now)))
}

// hold marks all ranks of the newest generation as holding the training state. It is called when the generation
// completes its first step, which proves that they have the state. If there is no earlier state for them to
// receive, it is called when the generation starts.
func (j *Job) hold() {
	j.held = true
	for _, m := range j.gen.Members {
		j.members[m.ID].holds = true
	}
}
