package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	usualReaders = 2 // default for Sampler.Readers
	stepsAhead   = 2 // steps read ahead of the current one
)

var errReadEnough = errors.New("the loop over Steps has ended")

// A prefetch reads the samples of upcoming steps while the current step is computed.
//
//	a reader:  reads rows of the oldest incomplete step; otherwise assigns the next step
//	           to a free buffer; otherwise waits
//	a step:    takes its samples, waits until they are read, and then frees the buffer
//
// The samples depend only on the sampler, the rank and the job's size. So nothing has to survive a generation: the
// next one starts prefetching at its current step.
type prefetch struct {
	read   sampleReader
	shares *shares // used only by the reader that is running deal
	rank   int
	size   int
	end    int   // one past the last step
	widths []int // row width of each input
	check  func(sample int, inputs [][]float32) error
	grain  int // rows that a reader claims at a time

	mu      sync.Mutex
	work    sync.Cond // for readers
	ready   sync.Cond // for the step
	places  [stepsAhead + 1]rowBuffers
	at      int // the step being computed
	dealt   int // the next step to get its samples
	dealing bool
	ended   error
	readers sync.WaitGroup
	reading busyMeter   // time spent by all readers
	release func() bool // unregisters the context callback
}

// rowBuffers holds the samples of one step.
type rowBuffers struct {
	step   Step
	mine   []int
	inputs [][]float32 // one matrix per input
	taken  int         // rows claimed by readers
	read   int         // rows that are read, or failed
	failed int         // the first row that failed
	err    error
}

// newPrefetch starts prefetching samples, beginning with the given step (at). The feed f supplies the number of
// elements per sample of each input.
func newPrefetch(ctx context.Context, s *shares, rank, size, at int, f *feed) *prefetch {
	readers := s.Readers
	if readers == 0 {
		readers = usualReaders
	}
	rows, widths := s.rows(size), f.widths()
	a := &prefetch{
		check: f.check,
		read:  drawingFrom(s.Data), shares: s, rank: rank, size: size, end: s.total(s.from, size), widths: widths,
		grain: max(1, rows/(4*readers)), at: at, dealt: at, reading: busyMeter{since: time.Now()},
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

// place returns the buffers of step t.
func (a *prefetch) place(t int) *rowBuffers { return &a.places[t%len(a.places)] }

// reader reads rows until the prefetch is closed.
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

// unread returns the buffers of the oldest step that has rows no reader has claimed yet, or nil.
func (a *prefetch) unread() *rowBuffers {
	for t := a.at; t < a.dealt; t++ {
		if p := a.place(t); p.taken < len(p.mine) {
			return p
		}
	}
	return nil
}

// deal assigns samples to the next step. That is slow at the start of an epoch, so it releases the lock meanwhile.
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

// fill reads samples into rows [lo, hi) of p, which holds the inputs of one step. On error, it returns the row that
// failed.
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

// step waits until step t has been assigned its samples, and returns this rank's Step. It frees the buffers of
// earlier steps.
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

// rows waits for the rows of step t. They are read-only, and valid until the next call to step.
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

// busy returns the time that the prefetching goroutines recently spent reading samples, as a fraction of wall time.
func (a *prefetch) busy() float64 {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reading.over(time.Now())
}

// close stops prefetching. Readers finish the rows that they have claimed.
func (a *prefetch) close(why error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended == nil {
		a.ended = why
	}
	a.work.Broadcast()
	a.ready.Signal()
}

// join stops prefetching and waits for the readers. It does nothing on a nil prefetch.
func (a *prefetch) join() {
	if a == nil {
		return
	}
	a.release()
	a.close(errReadEnough)
	a.readers.Wait()
}
