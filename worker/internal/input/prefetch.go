package input

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/panics"
)

// DefaultReaders is the number of goroutines that read samples, unless a Source says otherwise.
const DefaultReaders = 2

// stepsAhead is the number of steps that are read ahead of the current one.
const stepsAhead = 2

var errClosed = errors.New("the loop over Steps has ended")

// A Prefetch reads the samples of upcoming steps while the current step is computed.
//
//	a reader:  reads rows of the oldest incomplete step; otherwise assigns the next step
//	           to a free buffer; otherwise waits
//	a step:    takes its samples, waits until they are read, and then frees the buffer
//
// The samples depend only on the sampler, the rank and the job's size. So nothing has to survive a generation: the
// next one starts prefetching at its current step.
type Prefetch struct {
	read   sampleReader
	shares *Shares // used only by the goroutine that is running deal
	rank   int
	size   int
	end    int   // one past the last step
	widths []int // row width of each input
	check  func(sample int, inputs [][]float32) error
	grain  int // rows that a reader claims at a time

	mu        sync.Mutex
	work      sync.Cond // for readers
	ready     sync.Cond // for the step
	batches   [stepsAhead + 1]Batch
	at        int // the step being computed
	assigned  int // the next step to get its samples
	assigning bool
	ended     error
	readers   sync.WaitGroup
	reading   busyMeter   // time spent by all readers
	release   func() bool // unregisters the context callback
}

// A Batch holds the samples of one step on one rank.
type Batch struct {
	step    Share
	samples []int
	inputs  [][]float32 // one matrix per input
	taken   int         // rows claimed by readers
	read    int         // rows that are read, or failed
	failed  int         // the first row that failed
	err     error
}

// Len returns the number of samples.
func (b *Batch) Len() int { return len(b.samples) }

// A Source is a data set and the number of goroutines that read it.
type Source struct {
	Data    Data
	Readers int // 0 means DefaultReaders
}

// NewPrefetch starts reading samples from src in the background, for the given rank in a job of size ranks. The
// argument at is the first step to read. The samples must fit the model inputs that f fills. The Prefetch uses s to
// assign samples to steps until it is closed, and stops when ctx ends.
func NewPrefetch(ctx context.Context, src Source, s *Shares, rank, size, at int, f *Feed) *Prefetch {
	readers := src.Readers
	if readers == 0 {
		readers = DefaultReaders
	}
	rows, widths := s.Rows(size), f.Widths()
	a := &Prefetch{
		check: f.check,
		read:  readerOf(src.Data), shares: s, rank: rank, size: size, end: s.Total(s.From, size), widths: widths,
		grain: max(1, rows/(4*readers)), at: at, assigned: at, reading: busyMeter{since: time.Now()},
	}
	a.work.L, a.ready.L = &a.mu, &a.mu
	for i := range a.batches {
		p := &a.batches[i]
		p.samples = make([]int, 0, rows)
		for _, w := range widths {
			p.inputs = append(p.inputs, make([]float32, rows*w))
		}
	}
	a.release = context.AfterFunc(ctx, func() { a.stop(context.Cause(ctx)) })
	for range readers {
		a.readers.Go(a.reader)
	}
	return a
}

// End returns the number of the step after the last.
func (a *Prefetch) End() int { return a.end }

// batch returns the buffers of step t.
func (a *Prefetch) batch(t int) *Batch { return &a.batches[t%len(a.batches)] }

// reader reads rows until the prefetch is closed.
func (a *Prefetch) reader() {
	cells := make([][]float32, len(a.widths))
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.ended == nil {
		if p := a.unread(); p != nil {
			lo := p.taken
			hi := min(lo+a.grain, len(p.samples))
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
			if p.read == p.taken {
				a.ready.Signal()
			}
			continue
		}
		if a.canDeal() {
			a.deal()
			continue
		}
		a.work.Wait()
	}
}

// unread returns the buffers of the oldest step that has rows no reader has claimed yet, or nil.
func (a *Prefetch) unread() *Batch {
	for t := a.at; t < a.assigned; t++ {
		if p := a.batch(t); p.taken < len(p.samples) {
			return p
		}
	}
	return nil
}

// canDeal reports whether the next step can get its buffers. They may still be in use by a reader if an earlier step
// did not wait for its rows, as on the inner stages of a pipeline.
func (a *Prefetch) canDeal() bool {
	p := a.batch(a.assigned)
	return !a.assigning && a.assigned < min(a.end, a.at+len(a.batches)) && p.read == p.taken
}

// deal assigns samples to the next step. That is slow at the start of an epoch, so it releases the lock meanwhile.
func (a *Prefetch) deal() {
	t := a.assigned
	p := a.batch(t)
	a.assigning = true
	a.mu.Unlock()
	var step Share
	err := panics.Catch(func() error { // the data set may choose the order
		step = a.shares.deal(p.samples[:0], t, a.rank, a.size)
		return nil
	})
	a.mu.Lock()
	a.ended = cmp.Or(a.ended, err)
	a.assigning = false
	p.step, p.samples, p.taken, p.read, p.err = step, step.Samples, 0, 0, nil
	a.assigned++
	a.work.Broadcast()
	a.ready.Signal()
}

// fill reads samples into rows [lo, hi) of p, which holds the inputs of one step. On error, it returns the row that
// failed.
func (a *Prefetch) fill(p *Batch, lo, hi int, cells [][]float32) (failed int, err error) {
	for i := lo; i < hi; i++ {
		for k, w := range a.widths {
			cells[k] = p.inputs[k][i*w : (i+1)*w : (i+1)*w]
		}
		read := func() error { return a.read(p.step.Epoch, p.samples[i], cells...) }
		if err := panics.Catch(read); err != nil {
			return i, fmt.Errorf("sample %d: %w", p.samples[i], err)
		}
		if err := a.check(p.samples[i], cells); err != nil {
			return i, err
		}
	}
	return 0, nil
}

// Step returns this rank's part of the global batch of step t, and frees the buffers of earlier steps. If the
// step's samples have not been assigned yet, Step assigns them itself instead of waiting for a busy reader
// goroutine. The wait for input then happens in [Prefetch.Batch], where it is timed.
func (a *Prefetch) Step(t int) (Share, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t > a.at {
		a.at = t
		a.work.Signal()
	}
	for a.assigned <= t && a.ended == nil {
		if a.canDeal() {
			a.deal()
		} else {
			a.ready.Wait()
		}
	}
	return a.batch(t).step, a.ended
}

// Batch waits for the rows of step t. They are read-only, and valid until the next call to Step.
func (a *Prefetch) Batch(t int) (*Batch, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.batch(t)
	for p.read < len(p.samples) && a.ended == nil {
		a.ready.Wait()
	}
	if a.ended != nil {
		return nil, a.ended
	}
	return p, p.err
}

// Busy returns the time that the prefetching goroutines recently spent reading samples, as a fraction of wall time.
func (a *Prefetch) Busy() float64 {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reading.over(time.Now())
}

// stop ends prefetching without waiting. Readers finish the rows that they have claimed.
func (a *Prefetch) stop(why error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended == nil {
		a.ended = why
	}
	a.work.Broadcast()
	a.ready.Signal()
}

// Close stops prefetching and waits for the readers. It does nothing on a nil Prefetch.
func (a *Prefetch) Close() {
	if a == nil {
		return
	}
	a.release()
	a.stop(errClosed)
	a.readers.Wait()
}

// Peek waits until the samples of the upcoming step t have been read, and returns them. Unlike Step, it
// does not free the current step's buffers.
func (a *Prefetch) Peek(t int) (*Batch, error) {
	a.mu.Lock()
	for a.assigned <= t && a.ended == nil {
		a.ready.Wait()
	}
	a.mu.Unlock()
	return a.Batch(t)
}

// A sampleReader reads a sample for a given epoch.
type sampleReader func(epoch, sample int, inputs ...[]float32) error

// readerOf returns the RowIn method of d if it has one, and otherwise its Row method.
func readerOf(d Data) sampleReader {
	if v, ok := d.(interface {
		RowIn(epoch, sample int, inputs ...[]float32) error
	}); ok {
		return v.RowIn
	}
	return func(_, sample int, inputs ...[]float32) error { return d.Row(sample, inputs...) }
}

// A busyMeter measures the fraction of time spent on an activity.
type busyMeter struct {
	spent time.Duration
	since time.Time
	share float64 // result for the previous interval
}

// over returns the busy fraction of roughly the last second.
func (p *busyMeter) over(now time.Time) float64 {
	if took := now.Sub(p.since); took >= time.Second {
		p.share, p.spent, p.since = p.spent.Seconds()/took.Seconds(), 0, now
	}
	return p.share
}
