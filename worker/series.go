package worker

// A series is a sequence of loops over Steps that share one epoch count. A loop continues the series of the
// previous loop if it has the same sampler and more epochs, as in a program with one loop per epoch. Any other loop
// starts a new series, and therefore trains all of its epochs:
//
//	Steps(a, Epochs: 1)   series 0, epoch 0
//	Steps(a, Epochs: 3)   series 0, epochs 1 and 2
//	Steps(a, Epochs: 1)   series 1, epoch 3
//	Steps(b, Epochs: 2)   series 2, epochs 4 and 5
//
// The training function restarts from its first line in every generation, and skips the loops of any series that
// the state has already completed.
type series struct {
	Number int `json:"number"`
	Step   int `json:"step"`  // steps before the series
	Epoch  int `json:"epoch"` // epochs before the series
}

// start returns the training position (step and epoch) at which the series of loops begins.
func (g series) start() position { return position{Step: g.Step, Epoch: g.Epoch, Series: g} }

// enterSeries determines which series (loops over Steps that share one epoch count) a loop with sampler p belongs
// to, and starts the series if it is new. It reports false if the state is already past that series.
func (s *Session) enterSeries(p Sampler) (current bool) {
	st, before := s.st, s.sampler
	otherData := before != nil && !sameTrajectory(*before, p)
	if otherData || before != nil && s.loop >= p.Epochs {
		s.series++
	}
	s.sampler = &p
	if s.series < st.position.Series.Number {
		return false
	}
	if s.series > st.position.Series.Number {
		next := series{Number: s.series, Step: st.step}
		if st.step > 0 {
			next.Epoch = st.after.epoch + 1
		}
		st.position = next.start()
	}
	if otherData && st.record != nil {
		st.record.since = int64(st.position.Series.Step)
	}
	return true
}

// sampled returns the sampler that the state's current series of loops trains with, or nil if this rank has not
// seen that sampler.
func (st *State) sampled() *Sampler {
	if st.batches == nil || st.batches.Samples == 0 || st.batchesOf != st.position.Series.Number {
		return nil
	}
	return st.batches
}
