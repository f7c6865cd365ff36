package steer

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// resizeWithin is how long new ranks may take to start, read their data and begin training.
const resizeWithin = StartTimeout + 30*time.Second

// StartTimeout is the default time that ranks may take to call worker.Run.
const StartTimeout = 2 * time.Minute

// Resize changes a job's number of ranks and waits until the new ranks are training. It prints progress to stderr
// and the result to stdout. by identifies the requester in messages.
func Resize(ctx context.Context, f Found, ranks int, by string, stdout, stderr *os.File) error {
	v, seen, err := f.subscribe(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	asked, err := v.Resize(ctx, control.ResizeRequest{Ranks: ranks, By: by})
	switch {
	case err != nil:
		return f.unanswered(err)
	case asked.Refused != "":
		return words.Refuse("job %s: %s", f.Job, asked.Refused)
	case asked.Ranks == ranks:
		_, err = fmt.Fprintf(stdout, "job %s already has %s\n", f.Job, words.Plural(ranks, "rank"))
		return err
	}
	end, err := f.wait(ctx, v, seen, waitSpec{
		what: fmt.Sprintf("job %s: from %d to %s", f.Job, asked.Ranks, words.Plural(ranks, "rank")), within: resizeWithin,
		late: fmt.Sprintf("has not reached %s after %v: gorun logs and events show why", words.Plural(ranks, "rank"), resizeWithin),
		done: func(e control.Event) bool { return e.Event == control.EventGeneration && e.Size == ranks },
	}, stdout, stderr)
	switch {
	case err != nil:
		return err
	case end != nil:
		return &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf("job %s ended before the resize completed: %s", f.Job, end.Line)}
	}
	_, err = fmt.Fprintf(stdout, "job %s has %s\n", f.Job, words.Plural(ranks, "rank"))
	return err
}
