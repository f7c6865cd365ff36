package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Each call to Run is a phase of the job. A phase counts its steps and epochs from 0, as a separate job would.
// Reports and checkpoints use cumulative counts over the whole job.
//
// A process that starts late, as a replacement or in a resumed job, still begins with the program's first call to
// Run. It gets the list of finished phases and their results from its peers or from a checkpoint. It then replays
// those phases locally (see phase_replay.go) until it has caught up.

// phases tracks a process's progress through the phases of its job. Each call to Run is one phase.
type phases struct {
	history
	at         int         // number of calls to Run that have returned
	last       *phase      // result of the last call; the next call moves it to history
	state      *State      // the State passed to the last call
	failure    error       // the error returned by the last call
	replayed   bool        // this process has not trained the last finished phase itself
	collective atomic.Bool // the program has run its own collectives in this phase
}

// history records the phases (calls to Run) that a job has finished. It is the same on all ranks.
type history struct {
	Finished []*phase `json:"finished"`
	Saved    bool     `json:"saved"`   // the current phase may have a checkpoint
	Lineage  string   `json:"lineage"` // the run that the checkpoints belong to
}

// phase holds the results of a finished call to Run, so that a process that starts later can replay that call.
type phase struct {
	Steps      int               `json:"steps"`
	Epochs     int               `json:"epochs"`
	Results    []uint64          `json:"results,omitempty"`    // Session.results, as float64 bits
	Validated  map[string]uint64 `json:"validated,omitempty"`  // Session.Validated, as float64 bits
	Collective bool              `json:"collective,omitempty"` // see phases.collective
	Folder     string            `json:"folder,omitempty"`     // directory next to the checkpoints that stores the tensors

	tensors []checkpoint.Tensor // the weights, State.Extra and the data stored by Session.Keep
	stored  bool                // this process has written the tensors to Folder, or read them from it
}

// Name prefixes of a finished phase's tensors. Session.Keep data uses keptPrefix.
const (
	trainedPrefix = "trained."
	chosenPrefix  = "chosen." // the averaged or the best weights
	extraPrefix   = "extra."
)

// errBehind ends a session in which a newly started rank must first replay calls to Run that the job has already
// finished.
var errBehind = restartError{"ranks that have just started replay the phases that the job has finished"}

// behind reports whether the job has already finished the call to Run (phase) that this process is in.
func (h *phases) behind() bool { return h.at < len(h.Finished) }

// steps returns the number of steps that the job applied before the program's current call to Run.
func (h *phases) steps() (n int) {
	for _, f := range h.Finished[:min(h.at, len(h.Finished))] {
		n += f.Steps
	}
	return n
}

// epochs returns the number of epochs that the job trained before the program's current call to Run.
func (h *phases) epochs() (n int) {
	for _, f := range h.Finished[:min(h.at, len(h.Finished))] {
		n += f.Epochs
	}
	return n
}

// jobStep returns the number of steps that the job has applied, over all calls to Run so far.
func (s *Session) jobStep() int { return s.p.jobStep(s.st) }

// jobStep adds the steps of earlier calls to Run to those of st.
func (p *process) jobStep(st *State) int { return p.phases.steps() + st.step }

// renumber converts a report's steps and epochs from counts within the current call to Run to job-wide counts. A 0
// means unknown and is left unchanged.
func (h *phases) renumber(r *control.Report) {
	shift := func(n *int, by int) {
		if *n > 0 {
			*n += by
		}
	}
	shift(&r.Step, h.steps())
	shift(&r.Steps, h.steps())
	shift(&r.Epoch, h.epochs())
	shift(&r.Epochs, h.epochs())
}

// outline returns the results of the call to Run (phase) that the session has finished. The tensors alias live
// memory, and are copied only if another phase follows.
func (s *Session) outline() *phase {
	st := s.st
	f := &phase{Steps: st.step, Collective: s.p.phases.collective.Load(), Validated: map[string]uint64{}}
	if st.Model != nil && st.step > 0 {
		f.Epochs = st.after.epoch + 1
	}
	for _, x := range s.results {
		f.Results = append(f.Results, math.Float64bits(x))
	}
	for name, x := range s.Validated() {
		f.Validated[name] = math.Float64bits(x)
	}
	f.tensors = slices.Concat(prefixed(extraPrefix, st.Extra), st.kept.tensors())
	if st.partitioned() {
		return f
	}
	f.tensors = append(f.tensors, prefixed(trainedPrefix, st.model)...)
	if v := s.chosen(); v != shardstore.Trained {
		f.tensors = append(f.tensors, prefixed(chosenPrefix, st.weights(v))...)
	}
	return f
}

func prefixed(prefix string, ts []Tensor) []checkpoint.Tensor {
	return stored(renamed(prefix, ts))
}

// leave records that Run is returning err.
func (h *phases) leave(st *State, err error) {
	h.at++
	h.state, h.failure = st, err
}

// enterPhase prepares the process for a call to Run with st.
func (p *process) enterPhase(st *State) error {
	h := &p.phases
	if h.at == 0 {
		return nil
	}
	if h.failure != nil {
		return h.failure
	}
	if was := h.state; was.store != nil && was.distribution() != "" && (was == st || was.partitioned() && was.Model == st.Model) {
		return BadInput(fmt.Errorf("worker.Run: a model that was trained with %s cannot be trained by another Run: "+
			"add a loop over Steps to the first, or build a new model", was.distribution()))
	}
	if f := h.last; f != nil {
		for i := range f.tensors {
			t := &f.tensors[i].Data
			t.Bytes = append(shardstore.Aligned(len(t.Bytes))[:0], t.Bytes...)
		}
		if len(f.tensors) > 0 {
			f.Folder = fmt.Sprintf("phase-%d-%s", h.at, p.mark)
		}
		h.history = history{Finished: append(h.Finished, f), Lineage: h.state.lineage}
		h.last, h.replayed = nil, false
	}
	h.collective.Store(false)
	st.rewind()
	return p.releaseHolds()
}

// rewind resets the step count and other progress of a State that an earlier call to Run trained. It keeps the
// tensors.
func (st *State) rewind() {
	st.step, st.ready, st.torn, st.position, st.after = 0, false, false, input.Position{}, lastStepInfo{}
	st.batches, st.shares, st.scores, st.worlds, st.kept, st.bad = nil, nil, nil, nil, nil, badSteps{}
	for _, t := range st.validated {
		clear(t.Data.Bytes)
	}
}

// beginPhase initializes the state for a second or later call to Run that has no checkpoint yet, in place of
// loader.load. Training starts from the State as the program has prepared it.
func (l *loader) beginPhase() error {
	h := &l.p.phases
	if h.replayed {
		return l.phaseLost()
	}
	l.st.lineage = cmp.Or(h.Lineage, l.p.mark)
	if l.p.saves.Dir == "" {
		return nil
	}
	l.doing.Set(steptime.Saves)
	return l.p.storePhases(l.ctx)
}

func (l *loader) phaseLost() error {
	return fmt.Errorf("phase %d was lost with the ranks that held it: %w of it: resume from the phase before", l.p.phases.at+1, checkpoint.ErrNone)
}

// phasesNote is the key in a checkpoint's metadata for the history of earlier phases (calls to Run).
const phasesNote = "phases"

// note adds the history of finished phases (calls to Run) to a checkpoint's metadata.
func (h *phases) note(m checkpoint.Meta) {
	if h.at == 0 {
		return
	}
	h.Saved = true
	text, _ := json.Marshal(h.history) // cannot fail for numbers and strings
	m.Extra[phasesNote] = string(text)
}

// findPhase checks that a checkpoint belongs to the program's current phase (call to Run). If it belongs to a later
// one, findPhase adopts its history of finished phases and returns errBehind.
func (l *loader) findPhase(m checkpoint.Meta) error {
	var found history
	if text, ok := m.Extra[phasesNote]; ok {
		if err := json.Unmarshal([]byte(text), &found); err != nil {
			return fmt.Errorf("the phases of the checkpoint of step %d: %w: %w", m.Step, err, checkpoint.ErrDamaged)
		}
	}
	switch h := &l.p.phases; {
	case len(found.Finished) < h.at:
		return l.phaseLost()
	case len(found.Finished) == h.at:
		return nil
	}
	for _, f := range found.Finished {
		if err := l.p.loadPhase(l.ctx, f); err != nil {
			return err
		}
	}
	l.p.phases.history = found
	return errBehind
}

// storePhases writes the tensors of each finished phase (call to Run) once, to a directory next to the checkpoints.
func (p *process) storePhases(ctx context.Context) error {
	for _, f := range p.phases.Finished {
		if f.stored || len(f.tensors) == 0 {
			continue
		}
		archive, err := p.openBeside(f.Folder)
		if err != nil {
			return err
		}
		saver := checkpoint.NewSaver(archive, checkpoint.Retention{Keep: 1})
		shard, err := checkpoint.Cut(f.tensors, checkpoint.Own{}, 0, 1)
		var sums []checkpoint.Sum
		if err == nil {
			sums, err = saver.SaveNow(ctx, checkpoint.Try{Run: p.mark, Step: f.Steps}, shard)
		}
		if err == nil {
			meta := checkpoint.Meta{Job: p.name, Run: p.mark, Ranks: 1, Step: f.Steps}
			_, err = archive.Publish(ctx, meta, sums, func(context.Context) error { return nil })
		}
		if err = errors.Join(err, saver.Close(ctx)); err != nil {
			return err
		}
		f.stored = true
	}
	return nil
}

// loadPhase reads the tensors that storePhases wrote for f.
func (p *process) loadPhase(ctx context.Context, f *phase) error {
	if f.Folder == "" {
		return nil
	}
	archive, err := p.openBeside(f.Folder)
	if err != nil {
		return err
	}
	defer archive.Close()
	found, err := archive.Latest(ctx, "")
	if err != nil {
		return fmt.Errorf("the result of an earlier phase: %w", err)
	}
	f.tensors, f.stored = found.Tensors, true
	return nil
}
