package worker

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/internal/awake"
)

// Embed is Main for a library inside a program of another language, which keeps its flags and signals.
// Closing stop has training end after the step under way, on all ranks.
//
// Embed returns the status that the process should end with, and the error unless the launcher shows it.
// Memory from Comm.Alloc stays until the process ends, because other threads may still use it.
func Embed(stop <-chan struct{}, f func(ctx context.Context) error) (status int, err error) {
	// Such a program takes its rank from RANK before it joins, so it can't be given one by Slurm's tasks.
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
