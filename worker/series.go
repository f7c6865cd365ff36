package worker

// series is a run of loops over Steps that count their epochs together. A loop continues the
// series of the loop before it if it has the same sampler and more epochs, as where a program has a
// loop for each epoch. Any other loop starts a new series, and so trains all of its epochs:
//
//	Steps(a, Epochs: 1)   series 0, epoch 0
//	Steps(a, Epochs: 3)   series 0, epochs 1 and 2
//	Steps(a, Epochs: 1)   series 1, epoch 3
//	Steps(b, Epochs: 2)   series 2, epochs 4 and 5
//
// A training function starts from its first line in every generation, and skips the loops of the
// series before the one that the state is in.
type series struct {
	Number int `json:"number"`
	Step   int `json:"step"`  // steps before it
	Epoch  int `json:"epoch"` // epochs before it
}

// start returns the position before the series's first step.
func (g series) start() position { return position{Step: g.Step, Epoch: g.Epoch, Series: g} }

// enterSeries finds the series of a loop with sampler p, and starts it if it is new. It reports
// false for a series that the state has left behind.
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

// sampled returns the sampler of the series that the state is in, or nil if this rank has not seen it.
func (st *State) sampled() *Sampler {
	if st.batches == nil || st.batches.Samples == 0 || st.batchesOf != st.position.Series.Number {
		return nil
	}
	return st.batches
}
