package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// In a PyTorch script that recovers without a restart, every rank has private state, such as its random state and
// its FSDP shards. Other ranks hold copies of it. Such a job keeps its size, its ranks keep their numbers, and a
// replacement takes the number of the rank that it replaces.

// errKept is the error for resizing or draining a job whose ranks keep their numbers.
var errKept = fmt.Errorf("%w: Trainer, Lightning and gorun.recovery replace a failed rank, but can't move ranks or change their number", errSameRanks)

// keepRanks handles the job's first registration, by process c, if it asks for ranks to keep their numbers. It
// fails the job if its flags allow another size, and reports whether the job continues.
func (j *Job) keepRanks(c *candidate, now time.Time) bool {
	if j.elastic() {
		j.fail(Cause{
			Rank: c.rank, Host: c.host, PID: c.pid, Kind: control.KindLaunch, member: c.member,
			Detail: "trains with Trainer, Lightning or gorun.recovery, which need a fixed number of ranks: remove --min-np and --max-np",
		}, control.StatusUsage, now)
		return false
	}
	if j.EvictSlow > 0 {
		j.at("").warn("--evict-slow has no effect: Trainer, Lightning and gorun.recovery can't move a live rank; stragglers are only reported")
	}
	j.keeps, j.EvictSlow = true, 0
	return true
}

// numbering returns the generation from which the next one is computed, and sightings of its dead members that the
// job may have forgotten. That is the current generation, except after an emergency generation of ranks that keep
// their numbers, which has closed the gaps.
func (j *Job) numbering() (prev rendezvous.Generation, dead []rendezvous.Sighting) {
	prev = j.gen
	if !j.keeps || !prev.Emergency {
		return prev, nil
	}
	prev.Members = j.numbered
	ranks := j.gen.Ranks()
	for _, m := range prev.Members {
		if _, stays := ranks[m.ID]; !stays {
			dead = append(dead, rendezvous.Sighting{Member: m, By: j.Host, State: rendezvous.Dead})
		}
	}
	return prev, dead
}

// labelSpares relabels the spares that have the number of a rank, so that a number always means the same rank in
// the output. They get unused numbers from NP on.
func (j *Job) labelSpares() {
	if !j.keeps {
		return
	}
	live, uses := slices.DeleteFunc(j.candidates(), func(c *candidate) bool { return c.exited }), map[int]int{}
	for _, c := range live {
		uses[c.rank]++
	}
	for _, c := range live {
		if j.ranked(c) || uses[c.rank] == 1 {
			continue
		}
		uses[c.rank]--
		for c.rank = j.NP; uses[c.rank] > 0; {
			c.rank++
		}
		uses[c.rank]++
		j.do(Label{c.member, c.rank})
	}
}

// defersStarts reports whether new processes must wait, because spares have replaced all lost ranks but no step has
// completed since. Starting a script takes seconds of CPU time, which would slow down the recovery.
func (j *Job) defersStarts() bool {
	if !j.keeps || j.outage.since.IsZero() {
		return false
	}
	ready := 0
	for _, c := range j.candidates() {
		if c.registered && c.state() == rendezvous.Registered && c.stalled == "" && !c.released {
			ready++
		}
	}
	return ready >= j.NP
}
