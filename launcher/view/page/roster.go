package page

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// slowFor is how many seconds a rank counts as slow after the job has said so.
const slowFor = 60

// roster remembers ranks that the job doesn't list any more, and what events have said of each.
type roster struct {
	known map[int]job.RankState
	said  map[int]control.Event // in this generation
}

// rank is one as the page shows it.
type rank struct {
	job.RankState
	State  string  `json:"state"`
	Waited float64 `json:"waited,omitempty"` // the share of the newest steps for which the others waited for it
}

func (r *roster) hear(e control.Event) {
	switch e.Event {
	case control.EventGeneration:
		clear(r.said)
	case control.EventSlow, control.EventStalled, control.EventRankLost, control.EventFailed:
		if r.said == nil {
			r.said = map[int]control.Event{}
		}
		r.said[e.Rank] = e
	}
}

// ranks is the state of each rank, given the processes that live now.
func (s *state) ranks(living []job.RankState, waited map[int]float64) []rank {
	known, lives := map[int]job.RankState{}, map[int]bool{}
	for number, r := range s.roster.known {
		if number < s.size {
			known[number] = r
		}
	}
	for _, r := range living {
		known[r.Rank], lives[r.Rank] = r, true
	}
	s.roster.known = known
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
	said := s.roster.said[r.Rank]
	switch {
	case s.counts[control.EventFinished] > 0 && (s.end == nil || s.end.OK), s.end != nil && s.end.OK:
		return "finished"
	case said.Event == control.EventFailed:
		return "failed"
	case !lives && (said.Event == control.EventRankLost || said.Event == control.EventStalled):
		return "lost"
	case !lives || s.end != nil:
		return "ended"
	case s.generation == 0: // not every program joins one
		return "running"
	case r.Generation < s.generation:
		return "starting"
	case said.Event == control.EventSlow && cmp.Or(s.last.T, said.T)-said.T < slowFor:
		return "slow"
	}
	return "training"
}
