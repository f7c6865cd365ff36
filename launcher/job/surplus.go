package job

import (
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// idleFor is how long a job keeps slots that it doesn't need before it returns them to the cluster.
const idleFor = 3 * time.Second

// A Share is the number of a host's slots that one job agent (the process that runs the job's ranks there) has
// reserved from the cluster. The number can only shrink. To get more slots on the host, the job starts another
// agent.
type Share struct {
	Host, Agent string
	Slots       int
}

// giveBack returns surplus slots to the cluster. The job may take them again later.
func (j *Job) giveBack(now time.Time) {
	if !j.Joins || j.phase != training || j.gen.ID == 0 || !j.short.IsZero() {
		return
	}
	room, used := j.room(), j.slotsInUse()
	for site, host := range j.Sites {
		s, surplus := j.hostAt(site), j.surplus(site, room, used[site])
		switch {
		case surplus == 0:
			s.idle = time.Time{}
		case s.idle.IsZero():
			s.idle = now
		case now.Sub(s.idle) < idleFor:
		case surplus < j.Capacity[site]:
			s.idle = time.Time{}
			j.shrink(site, surplus)
			room = j.room()
			j.at(host).note("the job releases %s on host %s", words.Plural(surplus, "slot"), host)
		default:
			j.lost[site] = hasLeft
			s.idle, s.lost, s.losses = time.Time{}, now, 0
			j.endAgents(site)
			room = j.room()
			j.at(host).note("host %s has none of the job's ranks: its slots are free for others", host)
		}
	}
}

// slotUse describes how the job uses a host's slots.
type slotUse struct {
	taken    int  // slots that have a process, or are about to get one
	occupied bool // as Job.occupied reports
}

// slotsInUse returns the use of each host's slots.
func (j *Job) slotsInUse() []slotUse {
	all := make([]slotUse, len(j.Sites))
	for _, s := range j.slots {
		occupied := s.current != nil && !(s.current.exited && s.current.drained)
		if occupied || !s.retired {
			all[s.site].taken++
		}
		all[s.site].occupied = all[s.site].occupied || occupied
	}
	return all
}

// surplus returns the number of slots on a host that the job holds but doesn't need. room is the result of Job.room.
func (j *Job) surplus(site, room int, use slotUse) int {
	if _, gone := j.lost[site]; gone || j.Sites[site] == j.Host {
		return 0
	}
	spare, has := room-max(j.top, j.NP)-j.Spares, j.Capacity[site]
	if !use.occupied {
		if j.usable(site) && spare >= has || !j.usable(site) && j.hostAt(site).emptied {
			return has
		}
		return 0
	}
	if n := min(has-use.taken, spare); n > 0 && !j.Oversubscribe && !j.drains() {
		return n
	}
	return 0
}

// shrink returns the given number of a host's slots to the cluster. It takes them from the job's newest agents on
// that host first.
func (j *Job) shrink(site, by int) {
	s := j.hostAt(site)
	j.Capacity[site] -= by
	s.shrunk = true
	for by > 0 && len(s.holders) > 0 {
		last := &s.holders[len(s.holders)-1]
		n := min(by, last.Slots)
		by, last.Slots = by-n, last.Slots-n
		if last.Slots == 0 {
			j.do(DismissAgent{last.Agent})
			s.holders = s.holders[:len(s.holders)-1]
		}
	}
}

// shrunk returns the slots that each agent still holds, on the hosts where the job has released some of its slots.
func (j *Job) shrunk() (shares []Share) {
	for site, host := range j.Sites {
		s := j.hostRecords[site]
		if s == nil || !s.shrunk {
			continue
		}
		first := Share{host, j.agentOf(host), j.Capacity[site]}
		for _, h := range s.holders {
			first.Slots -= h.Slots
		}
		shares = slices.Concat(shares, []Share{first}, s.holders)
	}
	return shares
}
