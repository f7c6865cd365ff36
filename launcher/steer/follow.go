package steer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// holdFor is the long-poll timeout: how long a launcher waits for new output before it sends an empty response.
const holdFor = 10 * time.Second

// LogOptions selects the lines that Logs writes.
type LogOptions struct {
	Follow bool // keep writing until the job ends
	Rank   *int // only this rank's lines; nil for all ranks
	Last   *int // only the last n lines; nil for all retained lines
}

// Logs writes the output of a job's ranks to stdout and stderr.
func Logs(ctx context.Context, f Found, o LogOptions, stdout, stderr io.Writer) error {
	v, err := f.Visit(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	q := control.LogRequest{Rank: o.Rank, Last: o.Last}
	until := uint64(0) // set by the first response
	screen, _ := stderr.(*os.File)
	unseen := screen != nil && journal.NewSink(screen).Terminal && (o.Last == nil || *o.Last > 0) // the user has not seen any output yet
	for first := true; ; first = false {
		r, err := v.Log(ctx, q)
		if err != nil {
			return f.unanswered(err)
		}
		if r.Missed > 0 {
			_, _ = fmt.Fprintln(stderr, "gorun: "+missing(r.Missed)) // nowhere to report a write error
		}
		for _, l := range r.Lines {
			to := stdout
			if l.Origin == control.FromStderr {
				to = stderr
			}
			if _, err := to.Write(l.Text); err != nil {
				return outputError(err)
			}
		}
		if first {
			until = r.After
		}
		unseen = unseen && r.Missed == 0 && len(r.Lines) == 0
		if unseen && r.End == nil && r.Next >= until {
			// Nowhere to report a write error.
			_, _ = fmt.Fprintf(stderr, "gorun: nothing to show yet: gorun attach %s shows the job's progress\n", f.Job)
			unseen = false
		}
		if r.End != nil || !o.Follow && r.Next >= until {
			return nil
		}
		q.From, q.Last = r.Next, nil
		if o.Follow {
			q.Hold, q.Follower = holdFor, v.Name()
		}
	}
}

// missing returns a notice that the given number of lines of a job's output are no longer available.
func missing(lines uint64) string {
	return fmt.Sprintf("%s missing here: only the newest %d MiB of a job's output are kept", words.Plural(int(lines), "line"), journal.BacklogBytes>>20)
}

// outputError wraps an error from writing to standard output. It returns nil for a closed pipe, which is how
// readers such as head stop the output.
func outputError(err error) error {
	if errors.Is(err, syscall.EPIPE) {
		return nil
	}
	return fmt.Errorf("standard output: %w", err)
}

// Events writes a job's events to stdout, one per line. If follow is set, it keeps writing new events until the job
// ends.
func Events(ctx context.Context, f Found, follow, asJSON bool, stdout, stderr io.Writer) error {
	v, err := f.Visit(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	var q control.EventsRequest
	for {
		r, err := v.Events(ctx, q)
		if err != nil {
			return f.unanswered(err)
		}
		if r.Missed > 0 {
			_, _ = fmt.Fprintf(stderr, "gorun: %s missing here: only the newest %d are kept\n",
				words.Plural(int(r.Missed), "event"), journal.StoryEvents) // nowhere to report a write error
		}
		for _, e := range r.Events {
			if err := writeEvent(stdout, e, asJSON); err != nil {
				return outputError(err)
			}
		}
		if r.End != nil || !follow && len(r.Events) < journal.StoryAnswer {
			return nil
		}
		q.From = r.Next
		if follow {
			q.Hold, q.Follower = holdFor, v.Name()
		}
	}
}

func writeEvent(w io.Writer, e control.Event, asJSON bool) error {
	if asJSON {
		lines := json.NewEncoder(w)
		lines.SetEscapeHTML(false) // keep command lines readable
		return lines.Encode(e)
	}
	_, err := fmt.Fprintf(w, "%s  %s\n", time.UnixMicro(int64(e.T*1e6)).Format("2006-01-02 15:04:05.000"), journal.EventLine(e))
	return err
}
