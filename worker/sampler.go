package worker

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Sampler defines which samples each step trains on. The global batch size is constant, so step t uses the same
// samples for any number of ranks. Each sample is used exactly once per epoch, in an order that is shuffled for
// each epoch from Seed.
type Sampler struct {
	Samples int // size of the data set; 0 means all of Data
	Batch   int // global batch size: samples per step over all ranks
	Epochs  int
	Seed    uint64
	// ScaleBatch makes Batch a per-rank size, so the global batch grows with the number of ranks. Each sample is
	// still used exactly once per epoch, even if the job is resized mid-epoch. Results then depend on the number of
	// ranks, and the learning rate should be scaled too (see Scaled).
	ScaleBatch bool
	// Data is the data set that Train reads from. If it is nil, pass a Row to Train instead. Two steps are
	// prefetched while one is computed.
	Data Data
	// Readers is the number of goroutines that read Data; 0 means 2.
	Readers int
}

// A Step is one rank's work for one training step.
type Step struct {
	Number  int   // number of steps applied before this one
	Epoch   int   // from 0
	Samples []int // this rank's share of the global batch; valid until the next step
	Weight  int   // samples in the global batch
	Again   bool  // the step is already applied, and is repeated only to finish the loop body
}

// Steps returns the total number of steps over all epochs, for use in a Schedule. With ScaleBatch it assumes one
// rank.
func (p Sampler) Steps() int {
	p, err := p.sized()
	if err != nil || p.check() != nil {
		return 0 // Session.Steps reports the error
	}
	return p.sampling().Total(input.Position{}, 1)
}

// sampling returns the fields of p that determine each step's samples.
func (p Sampler) sampling() input.Sampling {
	return input.Sampling{Samples: p.Samples, Batch: p.Batch, Epochs: p.Epochs, Seed: p.Seed, ScaleBatch: p.ScaleBatch}
}

// check validates p.
func (p Sampler) check() error {
	if p.Data != nil && p.Samples == 0 {
		return BadInput(errors.New("sampler: its Data has no samples: check its file, and that a Split takes a share between 0 and 1"))
	}
	for _, f := range []struct {
		name  string
		value int
	}{{"Samples", p.Samples}, {"Batch", p.Batch}, {"Epochs", p.Epochs}} {
		if f.value < 1 {
			return BadInput(fmt.Errorf("sampler: %s is %d; it must be at least 1", f.name, f.value))
		}
	}
	if p.Readers < 0 {
		return BadInput(fmt.Errorf("sampler: Readers is %d; it must be at least 1, or 0 for %d", p.Readers, input.DefaultReaders))
	}
	return nil
}

// scaleBatch applies --scale-batch: the program's batch size and learning rate become per-rank values. A new run
// starts with the rate of one rank and reaches that of all ranks after Ramp steps.
func (st *State) scaleBatch(p Sampler, size int) Sampler {
	p.ScaleBatch, st.scales = true, true
	if st.step == 0 && st.position.World == 0 {
		st.position.World, st.position.Ranks = size, 1
	}
	return p
}

// enterSeries assigns a new loop over Steps, with sampler p, to a series. A series is a run of consecutive loops
// that use the same samples and count their epochs together (see input.Series). enterSeries starts the series if it
// is new, and reports false if the job has already trained past it.
func (s *Session) enterSeries(p Sampler) (current bool) {
	st, before := s.st, s.sampler
	otherData := before != nil && !sameTrajectory(*before, p)
	if otherData || before != nil && s.at.Epochs >= p.Epochs {
		s.at.Series++
	}
	s.sampler = &p
	if s.at.Series < st.position.Series.Number {
		return false
	}
	if s.at.Series > st.position.Series.Number {
		next := input.Series{Number: s.at.Series, Step: st.step}
		if st.step > 0 {
			next.Epoch = st.after.epoch + 1
		}
		st.position = next.Start()
	}
	if otherData && st.record != nil {
		st.record.since = int64(st.position.Series.Step)
	}
	return true
}

// sampled returns the sampler of the loop over Steps that training has reached, or nil if this rank has not seen
// that sampler. Consecutive loops that continue on the same samples count as one (see input.Series).
func (st *State) sampled() *Sampler {
	if st.batches == nil || st.batches.Samples == 0 || st.batchesOf != st.position.Series.Number {
		return nil
	}
	return st.batches
}

// Data is a data set that a Sampler draws from. Samples are prefetched in the background, so its methods must be
// safe for concurrent use, and the result of Row must depend only on the sample index.
//
// If samples vary by epoch, as with data augmentation, also implement RowIn(epoch, sample int, inputs ...[]float32)
// error. It is then called instead of Row.
type Data interface {
	// Len returns the number of samples.
	Len() int
	// Row writes a sample into one row of each of the model's inputs.
	Row(sample int, inputs ...[]float32) error
}

// A Row reads a sample of the data set into one row of each of the model's inputs.
type Row func(sample int, inputs ...[]float32) error

// newFeed returns a feed for m's inputs as currently compiled.
func newFeed(m Model) (*input.Feed, error) {
	var indices []input.Index
	if m, ok := m.(HasIndexInputs); ok {
		for _, x := range m.Indices() {
			indices = append(indices, input.Index(x))
		}
	}
	return input.NewFeed(feedModel{m}, indices)
}

// feedModel adapts a Model to package input. It must forward each optional method that package input looks for.
type feedModel struct{ Model }

func (m feedModel) Inputs() []tensor.Tensor { return internalTensors(m.Model.Inputs()) }

func (m feedModel) IgnorableTargets() (index int, ok bool) {
	if m, ok := m.Model.(interface{ IgnorableTargets() (int, bool) }); ok {
		return m.IgnorableTargets()
	}
	return 0, false
}

// sized returns p with Samples set to the length of Data if it was 0. It returns an error if Samples exceeds that
// length.
func (p Sampler) sized() (Sampler, error) {
	if p.Data == nil {
		return p, nil
	}
	n := p.Data.Len()
	if p.Samples > n {
		return p, BadInput(fmt.Errorf("sampler: Samples is %d, but Data has %d: omit Samples to use all", p.Samples, n))
	}
	if p.Samples == 0 {
		p.Samples = n
	}
	return p, nil
}

// share returns the Step for step number t, with this rank's share of the global batch.
func (s *Session) share(t int) (Step, error) {
	if a := s.stepper.ahead; a != nil {
		share, err := a.Step(t)
		return stepOf(share), err
	}
	replica, replicas := s.Replica()
	return stepOf(s.shares.Step(t, replica, replicas)), nil
}

func stepOf(s input.Share) Step {
	return Step{Number: s.Number, Epoch: s.Epoch, Samples: s.Samples, Weight: s.Weight}
}

// chooseReader validates the Row functions that were passed to Train, and returns the one that reads samples. It
// returns nil if the samples are prefetched from the sampler's Data instead.
func (x *stepper) chooseReader(read []Row) (Row, error) {
	switch fed := x.ahead != nil; {
	case fed && len(read) > 0:
		return nil, errors.New("Train was given a Row function, but the sampler has Data: use only one of them")
	case !fed && (len(read) != 1 || read[0] == nil):
		return nil, fmt.Errorf("Train was given %d Row functions: pass exactly one, or set the sampler's Data", len(read))
	case fed:
		return nil, nil
	}
	return read[0], nil
}
