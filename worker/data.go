package worker

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/input"
)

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
	return input.NewFeed(m, indices)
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

// row validates the Row functions that were passed to Train, and returns the one that reads samples. It returns nil
// if the samples are prefetched from the sampler's Data instead.
func (s *Session) row(read []Row) (Row, error) {
	switch fed := s.stepper.ahead != nil; {
	case fed && len(read) > 0:
		return nil, errors.New("Train was given a Row function, but the sampler has Data: use only one of them")
	case !fed && (len(read) != 1 || read[0] == nil):
		return nil, fmt.Errorf("Train was given %d Row functions: pass exactly one, or set the sampler's Data", len(read))
	case fed:
		return nil, nil
	}
	return read[0], nil
}
