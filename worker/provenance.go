package worker

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A stepRange describes the steps applied in one generation.
type stepRange struct {
	generation uint64
	ranks      int
	from       int // number of steps applied before this generation
}

// mostStretches is the maximum number of generations whose stepRange is kept for Session.Provenance. The oldest are
// dropped.
const mostStretches = 64

// passed appends next, the step range of a new generation, to the earlier ranges (was) and returns the list. It
// first drops the list's last range if that range has no steps.
func passed(was []stepRange, next stepRange) []stepRange {
	if n := len(was); n > 0 && (was[n-1].from == next.from || was[n-1].generation == next.generation) {
		if was[n-1].generation == next.generation {
			return was
		}
		was = was[:n-1]
	}
	was = append(was, next)
	return slices.Clone(was[max(0, len(was)-mostStretches):])
}

// Trained returns the model's parameters and buffers. They alias live memory, and are valid until the next step.
// If the State keeps averaged or best weights, Trained returns those.
//
// For a partitioned model, Trained returns a full copy, which is available only on rank 0 and outside of loops over
// Steps. Otherwise it ends the session and returns nil.
func (s *Session) Trained() []checkpoint.Tensor {
	if s.p.planning != nil { // under gorun plan the session has no model, so nothing may be saved
		s.fail(errors.New("it saves the model before it trains"))
		return nil
	}
	if s.st.partitioned() {
		return s.trainedWhole()
	}
	if err := s.st.placement.DownloadWeights(); err != nil {
		s.fail(err)
	}
	return stored(s.st.weights(s.chosen()))
}

// Provenance describes how the state was trained, as far as this rank has seen: the job, its generations and their
// sizes, and the sampler settings.
func (s *Session) Provenance() map[string]string {
	p := map[string]string{"job": s.p.name, "run": s.p.mark, "steps": strconv.Itoa(s.jobStep())}
	if s.usesBest() {
		p["best_step"] = strconv.FormatInt(s.st.record.counts[bestStep], 10)
	}
	var worlds []string
	for _, w := range s.st.worlds {
		worlds = append(worlds, fmt.Sprintf("%d: from step %d, %d ranks", w.generation, w.from, w.ranks))
	}
	p["generations"] = strings.Join(worlds, "; ")
	if b := s.st.batches; b != nil {
		p["samples"], p["batch"], p["epochs"] = strconv.Itoa(b.Samples), strconv.Itoa(b.Batch), strconv.Itoa(b.Epochs)
		p["seed"] = strconv.FormatUint(b.Seed, 10)
	}
	return p
}

// argumentsNote is the key in a checkpoint's Meta.Extra for the program's arguments
// (control.Checkpointing.Arguments).
const argumentsNote = "arguments"

// reportRun logs which run a resumed job continues, and whether that run's program arguments differed.
func (s *Session) reportRun(meta checkpoint.Meta) {
	run := fmt.Sprintf("run %s, last saved by job %s", runOf(meta), meta.Job)
	switch changes, known := changedArguments(meta.Extra[argumentsNote], s.p.saves.Arguments); {
	case !known:
		s.Log("continuing %s", run)
	case len(changes) == 0:
		s.Log("continuing %s, with the same program arguments", run)
	default:
		s.Log("warning: continuing %s, with different program arguments: %s", run, strings.Join(changes, "; "))
	}
	if input := changedInput(meta.Extra[inputsNote], s.p.saves.Inputs); input != "" {
		s.Log("warning: the first %d steps were trained before %s changed: --resume=false starts from the beginning", meta.Step, input)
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
