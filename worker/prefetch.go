package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	usualReaders = 2 // where the sampler doesn't say how many
	stepsAhead   = 2 // that are read while one is computed
)

var errReadEnough = errors.New("the loop over Steps has ended")

// prefetch reads the rows of the steps to come while one is computed.
//
//	a reader:  rows of the oldest step that has some left to read; else deals the next step
//	           into a place that is free; else waits
//	a step:    takes its share; waits until that is read; is done, and its place is free
//
// Which samples those are follows from the sampler, the rank and the world's size alone. So
// nothing of it has to survive: the next generation begins anew with the step it is at.
type prefetch struct {
	read   sampleReader
	shares *shares // used by who deals
	rank   int
	size   int
	end    int   // number of the step after the last
	widths []int // of a row of each input
	check  func(sample int, inputs [][]float32) error
	grain  int // rows that a reader takes at once

	mu      sync.Mutex
	work    sync.Cond // for readers
	ready   sync.Cond // for the step
	places  [stepsAhead + 1]rowBuffers
	at      int // the step that is computed
	dealt   int // the step that is dealt next
	dealing bool
	ended   error
	readers sync.WaitGroup
	reading pace        // of all readers
	release func() bool // of the context's end
}

// rowBuffers is where the rows of a step are read into.
type rowBuffers struct {
	step   Step
	mine   []int
	inputs [][]float32 // one matrix an input
	taken  int         // rows that a reader has taken
	read   int         // rows that are read, or failed
	failed int         // the first row that did
	err    error
}

// newPrefetch starts to read from step number at on, rows such as f takes.
func newPrefetch(ctx context.Context, s *shares, rank, size, at int, f *feed) *prefetch {
	readers := s.Readers
	if readers == 0 {
		readers = usualReaders
	}
	rows, widths := s.rows(size), f.widths()
	a := &prefetch{
		check: f.check,
		read:  drawingFrom(s.Data), shares: s, rank: rank, size: size, end: s.total(s.from, size), widths: widths,
		grain: max(1, rows/(4*readers)), at: at, dealt: at, reading: pace{since: time.Now()},
	}
	a.work.L, a.ready.L = &a.mu, &a.mu
	for i := range a.places {
		p := &a.places[i]
		p.mine = make([]int, 0, rows)
		for _, w := range widths {
			p.inputs = append(p.inputs, make([]float32, rows*w))
		}
	}
	a.release = context.AfterFunc(ctx, func() { a.close(context.Cause(ctx)) })
	for range readers {
		a.readers.Go(a.reader)
	}
	return a
}

// place is where step number t belongs.
func (a *prefetch) place(t int) *rowBuffers { return &a.places[t%len(a.places)] }

// reader reads until there is an end.
func (a *prefetch) reader() {
	cells := make([][]float32, len(a.widths))
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.ended == nil {
		if p := a.unread(); p != nil {
			lo := p.taken
			hi := min(lo+a.grain, len(p.mine))
			p.taken = hi
			a.mu.Unlock()
			began := time.Now()
			failed, err := a.fill(p, lo, hi, cells)
			took := time.Since(began)
			a.mu.Lock()
			a.reading.spent += took
			if err != nil && (p.err == nil || failed < p.failed) {
				p.failed, p.err = failed, err
			}
			p.read += hi - lo
			if p.read == len(p.mine) {
				a.ready.Signal()
			}
			continue
		}
		if !a.dealing && a.dealt < a.end && a.dealt < a.at+len(a.places) {
			a.deal()
			continue
		}
		a.work.Wait()
	}
}

// unread is the oldest place with rows that nobody has taken yet.
func (a *prefetch) unread() *rowBuffers {
	for t := a.at; t < a.dealt; t++ {
		if p := a.place(t); p.taken < len(p.mine) {
			return p
		}
	}
	return nil
}

// deal gives the next step its samples, which at the beginning of an epoch takes a while: the
// lock is not held meanwhile.
func (a *prefetch) deal() {
	t := a.dealt
	p := a.place(t)
	a.dealing = true
	a.mu.Unlock()
	step := a.shares.deal(p.mine[:0], t, a.rank, a.size)
	a.mu.Lock()
	a.dealing = false
	p.step, p.mine, p.taken, p.read, p.err = step, step.Samples, 0, 0, nil
	a.dealt++
	a.work.Broadcast()
	a.ready.Signal()
}

// fill reads the rows from lo to hi of a place.
func (a *prefetch) fill(p *rowBuffers, lo, hi int, cells [][]float32) (failed int, err error) {
	for i := lo; i < hi; i++ {
		for k, w := range a.widths {
			cells[k] = p.inputs[k][i*w : (i+1)*w : (i+1)*w]
		}
		if err := a.read(p.step.Epoch, p.mine[i], cells...); err != nil {
			return i, fmt.Errorf("sample %d: %w", p.mine[i], err)
		}
		if err := a.check(p.mine[i], cells); err != nil {
			return i, err
		}
	}
	return 0, nil
}

// step is this rank's share of step number t. Those before are done.
func (a *prefetch) step(t int) (Step, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t > a.at {
		a.at = t
		a.work.Signal()
	}
	for a.dealt <= t && a.ended == nil {
		a.ready.Wait()
	}
	return a.place(t).step, a.ended
}

// rows waits until the rows of step number t are there: they are for reading, until the next
// step is asked for.
func (a *prefetch) rows(t int) (*rowBuffers, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.place(t)
	for p.read < len(p.mine) && a.ended == nil {
		a.ready.Wait()
	}
	if a.ended != nil {
		return nil, a.ended
	}
	return p, p.err
}

// busy is the share of its time that reading takes.
func (a *prefetch) busy() float64 {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reading.over(time.Now())
}

// close ends the reading; rows that are being read are finished by their readers.
func (a *prefetch) close(why error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended == nil {
		a.ended = why
	}
	a.work.Broadcast()
	a.ready.Signal()
}

// join ends the reading and waits for its end. A nil prefetch has none.
func (a *prefetch) join() {
	if a == nil {
		return
	}
	a.release()
	a.close(errReadEnough)
	a.readers.Wait()
}
