package job

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// RankState is the state of one rank, as gorun ps shows it.
type RankState struct {
	Job        string `json:"job"`
	Rank       int    `json:"rank"`
	Host       string `json:"host"`
	PID        int    `json:"pid"`
	Generation uint64 `json:"generation"`
	Step       int    `json:"step"`
}

// Ranks returns the states of the processes that are training or about to, each with a distinct rank. It omits
// processes that were removed from the job, as by a resize, even if they are still running.
func (j *Job) Ranks() []RankState {
	ranks, taken := []RankState{}, map[int]bool{}
	all := slices.DeleteFunc(j.candidates(), func(c *candidate) bool { return c.exited || c.released })
	slices.SortStableFunc(all, func(a, b *candidate) int { return cmp.Compare(b.generation, a.generation) }) // newcomers get the unused ranks
	for _, c := range all {
		r := RankState{j.Job, c.rank, c.host, c.pid, c.generation, c.step}
		for r.Rank = c.rank; taken[r.Rank]; {
			r.Rank = (r.Rank + 1) % (len(all) + 1)
		}
		taken[r.Rank] = true
		if !j.hasJoined() {
			r.Generation = uint64(j.attempt)
		}
		ranks = append(ranks, r)
	}
	slices.SortFunc(ranks, func(a, b RankState) int { return a.Rank - b.Rank })
	return ranks
}

// Living returns the member IDs of the job's running worker processes, including spares.
func (j *Job) Living() (members []string) {
	for _, c := range j.candidates() {
		if c.alive() {
			members = append(members, c.member)
		}
	}
	return members
}

// Size returns the number of ranks in the newest generation.
func (j *Job) Size() int { return len(j.gen.Members) }

// Ended reports whether the job is over and no longer waits for any process.
func (j *Job) Ended() bool { return j.phase == over }

// HostOf returns an agent's host, or "" if the agent is unknown.
func (j *Job) HostOf(agent string) string {
	if site := j.siteOf(agent); site >= 0 {
		return j.Sites[site]
	}
	return ""
}

// Uses reports whether agent is the current agent of one of the job's hosts, and that host is not lost.
func (j *Job) Uses(agent string) bool {
	site := j.siteOf(agent)
	_, gone := j.lost[site]
	return site >= 0 && !gone
}

// HostOfMember returns the host of the worker process with the given member ID, or "" if the ID is unknown.
func (j *Job) HostOfMember(member string) string {
	if c := j.members[member]; c != nil {
		return c.host
	}
	return ""
}

// FirstHost returns the host of rank 0 in the newest generation.
func (j *Job) FirstHost() string {
	if len(j.gen.Members) > 0 {
		return j.HostOfMember(j.gen.Members[0].ID)
	}
	if len(j.slots) == 0 {
		return ""
	}
	return j.Sites[j.slots[0].site]
}

// Hear records the step number in a rank's step report, for display only. It returns true if the report would also
// change the job's state, as the first report after a failure does. The caller must then pass the report to Handle
// too.
func (j *Job) Hear(r control.Report) (decides bool) {
	if c := j.members[r.Member]; c != nil {
		c.step = max(c.step, r.Step)
	}
	return j.outage.ends(r) || j.inherits(r)
}

// SetThroughput sets the samples per second that the verdict reports. No decision depends on it.
func (j *Job) SetThroughput(samplesPerSecond float64) { j.throughput = samplesPerSecond }

// Idle reports whether the job ended without a failure although no rank ever called worker.Run. v is the job's
// result.
func (j *Job) Idle(v Verdict) bool {
	return !j.hasJoined() && j.mayBeGang() && (v.OK || v.Cause.Kind == control.KindStopped)
}
