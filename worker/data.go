package worker

import (
	"errors"
	"fmt"
)

// Data is a data set that a Sampler draws from. Its rows are read in the background, before
// the step that needs them: its methods must be safe for concurrent use, and what Row fills
// in must follow from the sample's number alone.
//
// Where samples look different in each epoch (augmentation), there is a method
// RowIn(epoch, sample int, inputs ...[]float32) error too, which is called in place of Row.
type Data interface {
	// Len is the number of samples.
	Len() int
	// Row fills one row of each of the model's inputs with a sample.
	Row(sample int, inputs ...[]float32) error
}

// sampleReader reads a sample as an epoch shows it.
type sampleReader func(epoch, sample int, inputs ...[]float32) error

func drawingFrom(d Data) sampleReader {
	if v, ok := d.(interface {
		RowIn(epoch, sample int, inputs ...[]float32) error
	}); ok {
		return v.RowIn
	}
	return func(_, sample int, inputs ...[]float32) error { return d.Row(sample, inputs...) }
}

// sized is p with the number of samples that it draws from.
func (p Sampler) sized() (Sampler, error) {
	if p.Data == nil {
		return p, nil
	}
	n := p.Data.Len()
	if p.Samples > n {
		return p, BadInput(fmt.Errorf("sampler: Samples is %d, and Data has %d: leave Samples out to use all", p.Samples, n))
	}
	if p.Samples == 0 {
		p.Samples = n
	}
	return p, nil
}

// share is this rank's part of step number t.
func (s *Session) share(t int) (Step, error) {
	if a := s.stepper.ahead; a != nil {
		return a.step(t)
	}
	replica, replicas := s.Replica()
	return s.shares.step(t, replica, replicas), nil
}

// row is how Train is to read: nil for ahead.
func (s *Session) row(read []Row) (Row, error) {
	switch fed := s.stepper.ahead != nil; {
	case fed && len(read) > 0:
		return nil, errors.New("Train was told how to read a row, and the sampler has Data: leave one of the two out")
	case !fed && (len(read) != 1 || read[0] == nil):
		return nil, fmt.Errorf("Train was given %d ways to read a row: give it one Row, or the sampler its Data", len(read))
	case fed:
		return nil, nil
	}
	return read[0], nil
}
