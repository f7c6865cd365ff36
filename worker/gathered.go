package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Gatherable is a Model that a program can use whole between loops over Steps, though ranks hold parts of it.
type Gatherable interface {
	Model
	// Outline is the names and shapes of Params and then Buffers as they are without a division.
	Outline() ([]Tensor, error)
	// WholeBy has Compile, Forward and what goes with them ask whole first, from now on; nil for never.
	// Where it returns tensors, in the order of Outline, they work on a whole model with that memory.
	// Where it returns an error they fail, and where it returns neither they work on this rank's part.
	WholeBy(whole func() ([]Tensor, error))
}

// Only rank 0 saves and exports, and the others don't know when. So all ranks give it their weights
// when a loop over Steps ends. They can't do so before the first loop, where it would slow each recovery,
// nor after a loop that the program has left, because one rank may have left it with an error. There
// rank 0 says before each collective call of the session whether it has asked for the weights:
//
//	rank 0    break   Save: "yes", gathers   Mean
//	others    break   Mean: "yes", send      Mean
//
// wholeWeights is where a session stands in that.
type wholeWeights struct {
	owed    bool // the ranks have weights that rank 0 has not gathered; alike on all
	looping bool // within a loop over Steps
	working bool // the session uses the model, and not the program
	after   int  // 1 more than the step at which the last loop has ended, if nothing was gathered since
	trained []checkpoint.Tensor
	chosen  []checkpoint.Tensor // by Session.chosen
	err     error               // why rank 0 could not keep them
}

// lendWhole has a divided model ask this session for the whole weights, or stop that.
func (s *Session) lendWhole(on bool) {
	m, ok := s.st.Model.(Gatherable)
	if !ok || !s.st.inParts() || s.st.tables != nil {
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

// beginWhole comes before the program's function.
func (s *Session) beginWhole() {
	s.whole.owed = s.st.inParts()
	s.lendWhole(true)
}

// working notes whether the session has the model or the program, and returns what it was.
func (s *Session) working(now bool) (was bool) {
	was, s.whole.working = s.whole.working, now
	return was
}

// enterLoop comes before a loop over Steps. It returns yield, within which the program has the model.
// It is collective.
func (s *Session) enterLoop(yield func(Step) bool) func(Step) bool {
	if !s.st.inParts() {
		return yield
	}
	s.offerWhole(false)
	s.whole.owed, s.whole.looping, s.whole.working = false, true, true
	s.lendWhole(true) // which frees what was compiled of the whole
	return func(step Step) bool {
		defer s.working(s.working(false))
		return yield(step)
	}
}

// endLoop follows a loop over Steps that has run to its end. Of the loops that a new generation passes
// through without a step, only the first gathers. It is collective.
func (s *Session) endLoop() {
	w := &s.whole
	if w.looping && w.after == s.st.step+1 {
		w.looping, w.working = false, false
		return
	}
	s.exitLoop()
	s.offerWhole(true)
	w.after = s.st.step + 1
}

// exitLoop follows a loop over Steps, however that has ended.
func (s *Session) exitLoop() {
	if s.whole.looping {
		s.whole = wholeWeights{owed: true}
	}
}

// offerWhole gathers weights that are owed, if rank 0 wants them. An error ends the session. It is collective.
func (s *Session) offerWhole(wanted bool) {
	if !s.whole.owed || s.err != nil {
		return
	}
	defer s.working(s.working(true))
	defer s.p.doing.set(works)
	said := []int64{-1} // or one of choices
	if wanted {
		said[0] = s.choice()
	}
	s.p.doing.set(waits)
	err := s.comm.Broadcast(kernels.Of(said), 0)
	if err == nil && said[0] >= 0 {
		err = s.gatherWhole(choices[said[0]])
	}
	if err != nil {
		s.fail(fmt.Errorf("gathering the whole model: %w", err))
	}
}

// choices are the prefixes of the weights that Session.chosen may be.
var choices = [...]string{"", averagePrefix, bestPrefix}

func (s *Session) choice() int64 {
	switch {
	case s.usesBest():
		return 2
	case s.st.averaged() != nil:
		return 1
	}
	return 0
}

// gatherWhole gives rank 0 the weights that are trained, and those of a prefix. It is collective.
func (s *Session) gatherWhole(prefix string) (err error) {
	if err := s.st.placement.look(); err != nil {
		return err
	}
	if s.st.copies == nil {
		s.st.copies = new([2]wholeCopy)
	}
	w, copies := &s.whole, s.st.copies
	w.owed = false
	w.trained, err = s.collect("", &copies[0])
	w.chosen = w.trained
	if err == nil && prefix != "" {
		w.chosen, err = s.collect(prefix, &copies[1])
	}
	if w.err = cmp.Or(copies[0].err, copies[1].err); err != nil || w.err != nil || s.rank != 0 {
		return err
	}
	if m, ok := s.st.Model.(Gatherable); ok {
		outline, err := m.Outline()
		if err != nil {
			return err
		}
		place := ownersOf(outline).index
		for _, tensors := range [][]checkpoint.Tensor{w.trained, w.chosen} {
			slices.SortStableFunc(tensors, func(a, b checkpoint.Tensor) int { return cmp.Compare(place[a.Name], place[b.Name]) })
		}
	}
	return nil
}

// askWhole has the whole weights be there for calls of the program's, or says why they can't.
func (s *Session) askWhole(calls string) error {
	switch {
	case s.whole.looping:
		return BadInput(fmt.Errorf("%s need the whole model, which no rank has within a loop over Steps: call them after it; a loop for each epoch will do", calls))
	case s.rank != 0:
		return BadInput(fmt.Errorf("%s need the whole model, which only rank 0 has where it is divided: call them where Session.Rank is 0", calls))
	}
	s.offerWhole(true)
	if s.whole.trained == nil && s.whole.err == nil {
		return cmp.Or(s.err, errors.New("the whole model was not gathered"))
	}
	return s.whole.err
}

// trainedWhole is Trained for a divided model. Where it has to return nil, it ends the session.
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
