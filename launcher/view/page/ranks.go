package page

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// slowFor is the number of seconds for which a rank is shown as slow after it was reported as a straggler.
const slowFor = 60

// A rankHistory remembers ranks that the job has stopped listing, and the latest event about each rank.
type rankHistory struct {
	known     map[int]job.RankState
	lastEvent map[int]control.Event // in the current generation
}

// rank is one row of the dashboard's table of ranks.
type rank struct {
	job.RankState
	State  string  `json:"state"`
	Waited float64 `json:"waited,omitempty"` // fraction of recent step time that other ranks spent waiting for this rank
}

func (r *rankHistory) record(e control.Event) {
	switch e.Event {
	case control.EventGeneration:
		clear(r.lastEvent)
	case control.EventSlow, control.EventStalled, control.EventRankLost, control.EventFailed:
		if r.lastEvent == nil {
			r.lastEvent = map[int]control.Event{}
		}
		r.lastEvent[e.Rank] = e
	}
}

// ranks returns the dashboard's row for each rank, including ranks whose process has exited. living lists the
// running processes, and waited holds, by rank, the fraction of recent step time that other ranks waited for it.
func (s *state) ranks(living []job.RankState, waited map[int]float64) []rank {
	known, lives := map[int]job.RankState{}, map[int]bool{}
	for number, r := range s.history.known {
		if number < s.size {
			known[number] = r
		}
	}
	for _, r := range living {
		known[r.Rank], lives[r.Rank] = r, true
	}
	s.history.known = known
	all := []rank{}
	for _, number := range slices.Sorted(maps.Keys(known)) {
		r := rank{known[number], s.stateOf(known[number], lives[number]), waited[number]}
		if r.State == "finished" {
			r.Step = max(r.Step, s.last.Step)
		}
		all = append(all, r)
	}
	return all
}

func (s *state) stateOf(r job.RankState, lives bool) string {
	said := s.history.lastEvent[r.Rank]
	switch {
	case s.counts[control.EventFinished] > 0 && (s.end == nil || s.end.OK), s.end != nil && s.end.OK:
		return "finished"
	case said.Event == control.EventFailed:
		return "failed"
	case !lives && (said.Event == control.EventRankLost || said.Event == control.EventStalled):
		return "lost"
	case !lives || s.end != nil:
		return "ended"
	case s.generation == 0: // some programs never join a generation
		return "running"
	case r.Generation < s.generation:
		return "starting"
	case said.Event == control.EventSlow && cmp.Or(s.last.T, said.T)-said.T < slowFor:
		return "slow"
	}
	return "training"
}
