package predict

import (
	"context"
	"sync"
	"sync/atomic"
)

// Run computes, in this process, all parts (see [PartRows]) of w's plan that are not yet on disk, with the given
// number of concurrent workers. It calls done with the row count of each part that it completes, possibly from
// several goroutines at a time.
func Run(ctx context.Context, w *Worker, workers int, done func(rows int)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var working sync.WaitGroup
	work := func(w *Worker) {
		for ctx.Err() == nil {
			part := int(next.Add(1)) - 1
			if part >= w.plan.Parts() {
				return
			}
			if w.plan.Done(part) {
				continue
			}
			if err := w.part(ctx, part); err != nil {
				stop(err)
				return
			}
			lo, hi := w.plan.span(part)
			done(hi - lo)
		}
	}
	for range min(workers, w.plan.Parts()) {
		own := w.Clone()
		working.Go(func() { work(own) })
	}
	working.Wait()
	return context.Cause(ctx)
}

// A Rank is one process of a distributed batch prediction job, as [Share] needs it.
type Rank interface {
	Rank() int
	Size() int
	// Barrier blocks until all ranks have called it, or returns an error if they cannot.
	Barrier() error
}

// Share computes this rank's share of a distributed batch prediction. The ranks work in rounds, in each of which
// every rank computes one part of the input (see [PartRows]). A barrier after each round detects lost ranks. When
// the job resumes with a new set of ranks, they compute the missing parts.
func Share(ctx context.Context, w *Worker, r Rank, done func(parts int)) error {
	for first := 0; first < w.plan.Parts(); first += r.Size() {
		if part := first + r.Rank(); part < w.plan.Parts() && !w.plan.Done(part) {
			if err := w.part(ctx, part); err != nil {
				return err
			}
		}
		if err := r.Barrier(); err != nil {
			return err
		}
		if err := context.Cause(ctx); err != nil {
			return err
		}
		done(min(first+r.Size(), w.plan.Parts()))
	}
	return nil
}
