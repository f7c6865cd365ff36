package worker

import (
	"fmt"
	"math"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A tableStep fetches and updates the rows of row-sharded embedding tables during a session's steps. If the sampler
// has Data, it prefetches rows one step ahead, concurrently with the forward and backward pass:
//
//	step t      late rows of t | pass                          | gradients | control vector | update
//	beside it                  | asks for t+1, gets early rows |
//
// A row that step t+1 needs is "late" if step t looks it up on any rank, because step t may change it. Late rows
// are fetched only when step t+1 begins, so no row is ever stale. All other rows are "early", and are prefetched.
// The tableStep is nil if the model has no row-sharded tables.
type tableStep struct {
	*tables
	x         *stepper
	now, next *tableLookUp
	ahead     int   // the step that next is for, from 1; 0 for none
	refused   error // why this rank requested no rows for that step
	under     sync.WaitGroup
	failed    error // error from the background lookup

	inputs  *input.Batch // of this step
	read    input.Batch  // used if the sampler has no Data
	part    int
	squares [1]float64 // sum of squares of the table gradients over all ranks
	ready   func(table int, grad []float32)
	beside  func()
}

func newTableStep(t *tables, x *stepper) *tableStep {
	lane, holders := x.comm.Lane(lanes), t.copies(x.comm.Size())
	y := &tableStep{tables: t, x: x, now: t.newLookUp(lane, holders), next: t.newLookUp(lane, holders)}
	y.ready = y.gradient
	y.beside = func() {
		defer y.under.Done()
		y.failed = y.lookAhead()
	}
	return y
}

// begin fetches the embedding rows of this step that were not prefetched, and starts prefetching those of the next
// step. It is collective.
func (y *tableStep) begin(step Step, read Row) (err error) {
	if y == nil {
		return nil
	}
	x, asked := y.x, y.ahead == step.Number+1
	y.ahead, y.part = 0, -1
	if y.inputs, err = y.load(step, read); err != nil {
		return err
	}
	if asked {
		y.now, y.next, err = y.next, y.now, y.refused
	} else {
		err = y.note(y.now, y.inputs)
	}
	if err != nil {
		return err
	}
	x.timings.Record(steptime.Input)
	x.doing.Set(steptime.Waits)
	if !asked {
		err = y.now.ask()
	}
	if err == nil {
		err = y.now.fetch(rowLate, false)
	}
	x.doing.Set(steptime.Works)
	x.timings.Record(steptime.Comm)
	if err != nil {
		return fmt.Errorf("looking up rows of divided tables: %w", err)
	}
	if x.ahead != nil && step.Number+1 < x.ahead.End() && x.comm.Size() > 1 {
		y.prepare(step.Number + 1)
	}
	return nil
}

// prepare records the embedding rows that the given upcoming step needs. If a core is free, it starts looking them
// up concurrently with the current forward and backward pass. Errors in the upcoming step's samples are reported
// when that step begins.
func (y *tableStep) prepare(number int) {
	inputs, err := y.x.ahead.Peek(number)
	if err == nil {
		err = y.note(y.next, inputs)
	}
	y.ahead, y.refused = number+1, err
	if err != nil {
		y.next.forget()
	}
	if !y.x.late {
		y.under.Add(1)
		go y.beside()
	}
}

// lookAhead prefetches the embedding rows that the next step needs and the current step does not change. It is
// collective.
func (y *tableStep) lookAhead() error {
	if err := y.next.ask(); err != nil {
		return err
	}
	if err := y.next.advise(y.now); err != nil {
		return err
	}
	return y.next.fetch(rowEarly, false)
}

// load reads all samples of the step, so that its micro-batches can request their rows together.
func (y *tableStep) load(step Step, read Row) (*input.Batch, error) {
	if y.x.ahead != nil {
		return y.x.ahead.Batch(step.Number)
	}
	return &y.read, y.x.feed.Load(&y.read, step.Samples, read)
}

// note records in l the embedding rows that all micro-batches of a step look up.
func (y *tableStep) note(l *tableLookUp, inputs *input.Batch) error {
	rows, samples := y.model.Rows(), inputs.Len()
	for part := range y.st.Accumulate {
		y.x.feed.Take(inputs, min(part*rows, samples), min((part+1)*rows, samples))
		if err := l.note(part, y.st.Accumulate); err != nil {
			return err
		}
	}
	return nil
}

// fill writes the next micro-batch into the model: samples [lo, hi) and their embedding rows.
func (y *tableStep) fill(lo, hi int) {
	y.part++
	y.x.feed.Take(y.inputs, lo, hi)
	y.now.supply(y.part, y.ready)
}

func (y *tableStep) gradient(table int, grad []float32) {
	if y.x.nonFiniteCode == 0 && !kernels.Finite(grad) {
		y.x.nonFiniteCode = int64(len(y.x.params)+table) + 2
	}
	y.now.add(y.part, table, grad)
}

// join waits for the goroutine that prefetches the next step's embedding rows.
func (y *tableStep) join() {
	if y != nil {
		y.under.Wait()
	}
}

// finish sends the gradients of the embedding rows to the ranks that hold the rows. It must precede the all-reduce
// of the control vector, and is collective.
func (y *tableStep) finish() error {
	if y == nil {
		return nil
	}
	y.join()
	if y.ahead != 0 && y.x.late {
		y.failed = y.lookAhead()
	}
	if y.failed != nil {
		return fmt.Errorf("looking up rows of divided tables: %w", y.failed)
	}
	y.summed = 0
	if err := y.now.deliver(); err != nil {
		return fmt.Errorf("gradients of divided tables: %w", err)
	}
	y.summed = y.step + 1
	if y.st.ClipNorm == 0 {
		return nil
	}
	y.squares[0] = y.shares[0].squares(&y.x.squares)
	return y.x.comm.AllReduce(kernels.Of(y.squares[:]), kernels.Sum)
}

// norm returns the norm of the tables' gradients, if clipping is enabled.
func (y *tableStep) norm() float64 {
	if y == nil {
		return 0
	}
	return math.Sqrt(y.squares[0])
}

// sweep is like Session.sums for a model with row-sharded embedding tables: it evaluates this rank's share of the
// samples, and fetches the embedding rows for each batch. A rank that runs out of batches keeps answering the other
// ranks' requests for rows. It is collective.
func (t *tables) sweep(w evalPass) ([]float64, error) {
	s, rows := t.s, t.model.Rows()
	own, most, err := s.batches(w.samples, rows)
	if err != nil {
		return nil, err
	}
	l := t.newLookUp(s.comm.Lane(lanes), 1)
	exchange := func() error {
		s.Waiting(true)
		defer s.Waiting(false)
		if err := l.ask(); err != nil {
			return err
		}
		return l.fetch(rowLate, w.weights != nil)
	}
	w.filled = func() error {
		if err := l.note(0, 1); err != nil {
			return err
		}
		if err := exchange(); err != nil {
			return err
		}
		l.supply(0, nil)
		return nil
	}
	sums, err := s.sums(w)
	for l.forget(); err == nil && own < most; own++ {
		err = exchange()
	}
	return sums, err
}
