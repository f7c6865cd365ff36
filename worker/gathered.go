package worker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// wholeWeights tracks the gathering of a partitioned model's full weights on rank 0.
//
// Only rank 0 saves and exports the model, and the other ranks cannot know when it will do so. All ranks therefore
// send their weights to rank 0 when a loop over Steps ends. They do not send them before the first loop, because
// that would slow every recovery. They also cannot send them after the program breaks out of a loop, because one
// rank may have left with an error.
//
// In those two cases, rank 0 broadcasts before each collective Session call whether it needs the weights. In this
// example only rank 0 calls Save, and the other ranks receive its "yes" at the start of their call of Mean:
//
//	rank 0    break   Save: "yes", gathers   Mean
//	others    break   Mean: "yes", send      Mean
type wholeWeights struct {
	owed    bool // rank 0 has not gathered the current weights; same on all ranks
	looping bool // within a loop over Steps
	working bool // the session, not the program, is using the model
	after   int  // 1 + the step at which the last loop ended, if nothing was gathered since
	trained []checkpoint.Tensor
	chosen  []checkpoint.Tensor // the weights that Session.chosen selects
	err     error               // why rank 0 could not store them
}

// setWholeHook installs or removes the callback through which a partitioned model requests the full weights.
func (s *Session) setWholeHook(on bool) {
	m, ok := s.st.Model.(Gatherable)
	if !ok || !s.st.partitioned() || len(s.st.tables) > 0 {
		return
	}
	if !on {
		m.WholeBy(nil)
		return
	}
	m.WholeBy(func() ([]Tensor, error) {
		if s.whole.working {
			return nil, nil
		}
		if err := s.askWhole("Compile and Forward"); err != nil {
			return nil, err
		}
		return loaded(s.whole.trained), nil
	})
}

// beginWhole lets the program request the full weights of a partitioned model, which rank 0 has not gathered yet.
// It is called before the training function.
func (s *Session) beginWhole() {
	s.whole.owed = s.st.partitioned()
	s.setWholeHook(true)
}

// setWorking records whether gorun's own code (now is true) or the user's program is calling the model. It returns the
// previous setting.
func (w *wholeWeights) setWorking(now bool) (was bool) {
	was, w.working = w.working, now
	return was
}

// enterLoop is called before a loop over Steps. For a partitioned model, it wraps yield to clear s.whole.working
// while the loop's body runs. That flag distinguishes the session's own calls to the model from those of the user's
// program. It is collective.
func (s *Session) enterLoop(yield func(Step) bool) func(Step) bool {
	if !s.st.partitioned() {
		return yield
	}
	s.offerWhole(false)
	s.whole.owed, s.whole.looping, s.whole.working = false, true, true
	s.setWholeHook(true) // also frees the compiled full model
	return func(step Step) bool {
		defer s.whole.setWorking(s.whole.setWorking(false))
		return yield(step)
	}
}

// endLoop gathers the full weights of a partitioned model on rank 0, after a loop over Steps has run to completion.
// After a recovery, the program may pass through several finished loops without running a step. Only the first of
// these gathers the weights. It is collective.
func (s *Session) endLoop() {
	w := &s.whole
	if w.looping && w.after == s.st.step+1 {
		w.looping, w.working = false, false
		return
	}
	s.whole.exitLoop()
	s.offerWhole(true)
	w.after = s.st.step + 1
}

// exitLoop marks rank 0's full copy of a partitioned model as outdated. It is called after every loop over Steps,
// however it ended.
func (w *wholeWeights) exitLoop() {
	if w.looping {
		*w = wholeWeights{owed: true}
	}
}

// offerWhole gathers the full weights of a partitioned model on rank 0, if its copy is outdated and rank 0 passes
// wanted = true. An error ends the session. It is collective.
func (s *Session) offerWhole(wanted bool) {
	if !s.whole.owed || s.err != nil {
		return
	}
	defer s.whole.setWorking(s.whole.setWorking(true))
	defer s.p.doing.Set(steptime.Works)
	said := []int64{-1} // or the version to gather
	if wanted {
		said[0] = int64(s.chosen())
	}
	s.p.doing.Set(steptime.Waits)
	err := s.comm.Broadcast(kernels.Of(said), 0)
	if err == nil && said[0] >= 0 {
		err = s.gatherWhole(shardstore.Version(said[0]))
	}
	if err != nil {
		s.fail(fmt.Errorf("gathering the whole model: %w", err))
	}
}

// gatherWhole gathers the full trained weights of a partitioned model on rank 0. If chosen is another version of
// the weights, such as their moving average, it gathers that version too. It is collective.
func (s *Session) gatherWhole(chosen shardstore.Version) (err error) {
	if err := s.st.placement.DownloadWeights(); err != nil {
		return err
	}
	if s.saving.catalog == nil {
		if s.saving.catalog, err = s.saving.newCatalog(); err != nil {
			return err
		}
	}
	if s.st.copies == nil {
		s.st.copies = &[2]shardstore.Gathered{{Dirs: s.p.scratchDirs()}, {Dirs: s.p.scratchDirs()}}
	}
	w, copies := &s.whole, s.st.copies
	w.owed = false
	w.trained, err = s.saving.catalog.Gather(shardstore.Trained, &copies[0])
	w.chosen = w.trained
	if err == nil && chosen != shardstore.Trained {
		w.chosen, err = s.saving.catalog.Gather(chosen, &copies[1])
	}
	if w.err = cmp.Or(copies[0].Err(), copies[1].Err()); err != nil || w.err != nil || s.rank != 0 {
		return err
	}
	if m, ok := s.st.Model.(Gatherable); ok {
		outline, err := m.Outline()
		if err != nil {
			return err
		}
		place := map[string]int{}
		for i, t := range outline {
			place[t.Name] = i
		}
		for _, tensors := range [][]checkpoint.Tensor{w.trained, w.chosen} {
			slices.SortStableFunc(tensors, func(a, b checkpoint.Tensor) int { return cmp.Compare(place[a.Name], place[b.Name]) })
		}
	}
	return nil
}

// scratchDirs returns directories for a large temporary file, in order of preference. /tmp is often backed by RAM.
func (p *process) scratchDirs() []string {
	if p.lookup != nil {
		if dir, _ := p.lookup("TMPDIR"); dir != "" {
			return []string{dir}
		}
	}
	return []string{"/var/tmp", os.TempDir()}
}

// askWhole makes the full weights of a partitioned model available on rank 0, or returns an error that explains why
// it cannot. calls names the methods that need the weights, for the error message.
func (s *Session) askWhole(calls string) error {
	switch {
	case s.whole.looping:
		return BadInput(fmt.Errorf("%s need the whole model, which no rank has inside a loop over Steps: "+
			"call them after the loop, for example with one loop per epoch", calls))
	case s.rank != 0:
		return BadInput(fmt.Errorf("%s need the whole model, which only rank 0 has when the model is partitioned: call them on rank 0 only", calls))
	}
	s.offerWhole(true)
	if s.whole.trained == nil && s.whole.err == nil {
		return cmp.Or(s.err, errors.New("the whole model was not gathered"))
	}
	return s.whole.err
}

// trainedWhole implements Session.Trained for a partitioned model. On failure, it ends the session with the error
// and returns nil.
func (s *Session) trainedWhole() []checkpoint.Tensor {
	err := s.askWhole("Save, Trained and exports")
	if err == nil && s.whole.chosen == nil {
		err = s.err
	}
	if err != nil {
		s.fail(err)
		return nil
	}
	return slices.Clone(s.whole.chosen)
}
