package worker

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// argumentsNote is the key in a checkpoint's Meta.Extra for the program's arguments
// (control.Checkpointing.Arguments).
const argumentsNote = "arguments"

// reportRun logs which run a resumed job continues, and whether that run's program arguments differed.
func (s *Session) reportRun(meta checkpoint.Meta) {
	run := fmt.Sprintf("run %s, last saved by job %s", cmp.Or(meta.Lineage, meta.Run, meta.Job), meta.Job)
	switch changes, known := changedArguments(meta.Extra[argumentsNote], s.p.saves.Arguments); {
	case !known:
		s.Log("continuing %s", run)
	case len(changes) == 0:
		s.Log("continuing %s, with the same program arguments", run)
	default:
		s.Log("warning: continuing %s, with different program arguments: %s", run, strings.Join(changes, "; "))
	}
}

// changedArguments compares the program arguments recorded in a checkpoint (before) with this job's (now), and
// describes each that differs. known is false if either list was not recorded.
func changedArguments(before, now string) (changes []string, known bool) {
	was, knownBefore := control.ParseArguments(before)
	is, knownNow := control.ParseArguments(now)
	if !knownBefore || !knownNow {
		return nil, false
	}
	all := url.Values{}
	maps.Copy(all, was)
	maps.Copy(all, is)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		from, to := was.Get(name), is.Get(name)
		switch {
		case from == to:
		case !was.Has(name):
			changes = append(changes, name+" is new")
		case !is.Has(name):
			changes = append(changes, name+" is no longer given")
		case control.IsHidden(from) || control.IsHidden(to):
			changes = append(changes, name+" has changed")
		default:
			changes = append(changes, fmt.Sprintf("%s was %s and is now %s", name, from, to))
		}
	}
	return changes, true
}
