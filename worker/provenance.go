package worker

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// stepRange is steps that were applied in one generation, from one on.
type stepRange struct {
	generation uint64
	ranks      int
	from       int // steps that were applied before
}

// mostStretches bounds what a job whose membership never rests remembers: the newest.
const mostStretches = 64

// passed is the stretches of a job that goes on with another. One without a step is forgotten.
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

// Trained is the model's parameters and running statistics, in their own memory: they change
// with the next step. They are the averaged or the best ones where the State keeps those.
//
// Of a divided model they are a whole copy, which rank 0 has outside of loops over Steps. Elsewhere
// Trained ends the session, and returns nil.
func (s *Session) Trained() []checkpoint.Tensor {
	if s.p.planning != nil { // nothing may be saved of a model that the session doesn't have
		s.fail(errors.New("it saves the model before it trains"))
		return nil
	}
	if s.st.inParts() {
		return s.trainedWhole()
	}
	if w := s.chosen(); w != nil {
		return stored(w)
	}
	if err := s.st.placement.look(); err != nil {
		s.fail(err)
	}
	return stored(s.st.model)
}

// Provenance says what made the state, as far as this rank has seen it: the job, its
// generations and their ranks, and what the steps consumed.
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
