package worker

import (
	"fmt"
	"math"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
)

// tableStep is the tables' side of a session's steps. Where the sampler has Data, it looks up a step ahead:
//
//	step t      late rows of t | pass                          | gradients | word | update
//	beside it                  | asks for t+1, gets early rows |
//
// A row is late if step t looks it up on any rank, because t may change it. So no row is ever stale.
// A nil tableStep has no tables.
type tableStep struct {
	*tables
	x         *stepper
	now, next *tableLookUp
	ahead     int   // the step that next is for, from 1; 0 for none
	refused   error // why this rank has asked for nothing of that step
	under     sync.WaitGroup
	failed    error // of what was under way

	inputs  *rowBuffers // of this step
	read    rowBuffers  // where the sampler has no Data
	part    int
	squares [1]float64 // of the gradients of all ranks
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

// begin fetches the rows of a step that aren't here yet, and starts on those of the next. It is collective.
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
	x.bill.charge(&x.bill.input)
	x.doing.set(waits)
	if !asked {
		err = y.now.ask()
	}
	if err == nil {
		err = y.now.fetch(rowLate, false)
	}
	x.doing.set(works)
	x.bill.charge(&x.bill.comm)
	if err != nil {
		return fmt.Errorf("looking up rows of divided tables: %w", err)
	}
	if x.ahead != nil && step.Number+1 < x.ahead.end && x.comm.Size() > 1 {
		y.prepare(step.Number + 1)
	}
	return nil
}

// prepare notes the rows of the next step, and has them looked up beside the pass if a core is free for that.
// What is wrong with its samples is said when that step begins.
func (y *tableStep) prepare(number int) {
	inputs, err := y.x.ahead.peek(number)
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

// lookAhead fetches the early rows of the next step. It is collective.
func (y *tableStep) lookAhead() error {
	if err := y.next.ask(); err != nil {
		return err
	}
	if err := y.next.advise(y.now); err != nil {
		return err
	}
	return y.next.fetch(rowEarly, false)
}

// load has all samples of the step in memory, so that its parts ask for their rows together.
func (y *tableStep) load(step Step, read Row) (*rowBuffers, error) {
	f, p := y.x.feed, &y.read
	if y.x.ahead != nil {
		return y.x.ahead.rows(step.Number)
	}
	p.mine, p.inputs = step.Samples, resized(p.inputs, len(f.inputs))
	for k, in := range f.inputs {
		p.inputs[k] = resized(p.inputs[k], len(p.mine)*in.width)
	}
	rows := y.model.Rows()
	for lo := 0; lo < len(p.mine); lo += rows {
		if err := f.fill(p.mine[lo:min(lo+rows, len(p.mine))], read); err != nil {
			return nil, err
		}
		for k, in := range f.inputs {
			copy(p.inputs[k][lo*in.width:], in.data)
		}
	}
	return p, nil
}

// note has l learn the rows of all parts of a step.
func (y *tableStep) note(l *tableLookUp, inputs *rowBuffers) error {
	rows, samples := y.model.Rows(), len(inputs.mine)
	for part := range y.st.Accumulate {
		y.x.feed.take(inputs, min(part*rows, samples), min((part+1)*rows, samples))
		if err := l.note(part, y.st.Accumulate); err != nil {
			return err
		}
	}
	return nil
}

// fill puts the next part of the step into the model: the samples from lo to hi, and their rows.
func (y *tableStep) fill(lo, hi int) {
	y.part++
	y.x.feed.take(y.inputs, lo, hi)
	y.now.supply(y.part, y.ready)
}

func (y *tableStep) gradient(table int, grad []float32) {
	if y.x.odd == 0 && !kernels.Finite(grad) {
		y.x.odd = int64(len(y.x.params)+table) + 2
	}
	y.now.add(y.part, table, grad)
}

// join waits for what goes on beside the pass.
func (y *tableStep) join() {
	if y != nil {
		y.under.Wait()
	}
}

// finish gives the holders of the rows their gradients. It comes before the control word, and is collective.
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

// norm is that of the tables' gradients, where they are clipped.
func (y *tableStep) norm() float64 {
	if y == nil {
		return 0
	}
	return math.Sqrt(y.squares[0])
}

// sweep is Session.sums with the rows that each batch looks up. A rank with fewer batches than others goes on
// serving its rows. It is collective.
func (t *tables) sweep(w sweep) ([]float64, error) {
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

// peek is rows for the step after the one that is computed, which keeps its own.
func (a *prefetch) peek(t int) (*rowBuffers, error) {
	a.mu.Lock()
	for a.dealt <= t && a.ended == nil {
		a.ready.Wait()
	}
	a.mu.Unlock()
	return a.rows(t)
}
