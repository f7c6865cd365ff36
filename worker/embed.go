package worker

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/internal/sys/awake"
)

// Embed is like Main, for a library embedded in a program in another language. It leaves flags and signals to that
// program. Closing stop ends training on all ranks after the current step.
//
// Embed returns the exit status for the process. It also returns the error, unless the launcher prints it. Memory
// from Comm.Alloc stays allocated until the process exits, because other threads may still use it.
func Embed(stop <-chan struct{}, f func(ctx context.Context) error) (status int, err error) {
	// Such a program reads RANK before it joins, so it cannot get its rank from a Slurm step.
	p, err := fromEnvironment(context.Background(), func(context.Context) (*process, error) { return alone() })
	if err != nil {
		_, status = classify(err)
		return status, err
	}
	p.joined.Go(func() {
		select {
		case <-stop:
			p.stop()
		case <-p.ended:
		}
	})
	if err = f(context.WithValue(context.Background(), processKey{}, p)); errors.Is(err, ErrReleased) {
		err = nil
	}
	last, done := awake.WithTimeoutCause(context.Background(), leaveGrace, context.DeadlineExceeded)
	defer done()
	if err != nil {
		status = p.fail(last, err)
	}
	if p.quiet {
		err = nil
	}
	if late := errors.Join(p.rest(last), p.job.Close()); late != nil && status == 0 {
		_, status = classify(late)
		err = late
	}
	return status, err
}
