package steer

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// ErrAbsent is returned by Drain if the job has no ranks on the host to be drained.
var ErrAbsent = errors.New("has no ranks there")

// Drain moves a job's ranks off a host, waits until they have left, and prints a confirmation to stdout. With
// q.Undo, it allows the job to use the host again. It returns ErrAbsent if the job does not use the host.
func Drain(ctx context.Context, f Found, q control.DrainRequest, stdout, stderr *os.File) error {
	host, undo := q.Host, q.Undo
	v, seen, err := f.subscribe(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	if f.Keeper != "" { // an ended job may still have coordinator replicas, but no leader
		if k, err := v.Keepers(ctx); err == nil && k.End != nil {
			return fmt.Errorf("job %s %w: it has ended", f.Job, ErrAbsent)
		}
	}
	asked, err := v.Drain(ctx, q)
	switch {
	case err != nil:
		return f.unanswered(err)
	case asked.Absent:
		return fmt.Errorf("job %s %w: %s", f.Job, ErrAbsent, asked.Refused)
	case asked.Refused != "":
		return words.Refuse("job %s: %s", f.Job, asked.Refused)
	case undo:
		_, err = fmt.Fprintf(stdout, "job %s may use host %s\n", f.Job, host)
		return err
	case asked.Done:
		_, err = fmt.Fprintf(stdout, "job %s has already left host %s\n", f.Job, host)
		return err
	}
	stays := ""
	end, err := f.wait(ctx, v, seen, waitSpec{
		what: fmt.Sprintf("job %s is leaving host %s", f.Job, host), within: resizeWithin,
		late: fmt.Sprintf("still has ranks on host %s after %v: gorun logs and events show why", host, resizeWithin),
		done: func(e control.Event) bool {
			if e.Event == control.EventStays && e.Host == host {
				stays = e.Detail
			}
			return stays != "" || e.Event == control.EventDrained && e.Host == host
		},
	}, stdout, stderr)
	switch {
	case err != nil:
		return err
	case end != nil:
		return &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf("job %s ended before the drain completed: %s", f.Job, end.Line)}
	case stays != "":
		return words.Refuse("job %s: %s", f.Job, stays)
	}
	_, err = fmt.Fprintf(stdout, "job %s has left host %s\n", f.Job, host)
	return err
}
