package steer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An Account is the summary of a job's history that gorun explain prints: its failures, recoveries, checkpoints and
// outcome. It is computed from the job's event log.
type Account struct {
	Job           string          `json:"job"`
	Started       float64         `json:"started"` // Unix seconds
	Seconds       float64         `json:"seconds"` // duration up to the job's end, or to its latest event
	Generations   uint64          `json:"generations"`
	Steps         int             `json:"steps"`
	RanksLost     int             `json:"ranks_lost"`
	HostsLost     int             `json:"hosts_lost"`
	Stalls        int             `json:"stalls"`         // stalled ranks
	Repair        float64         `json:"repair_seconds"` // training time lost to recovery from failures
	Checkpoints   int             `json:"checkpoints"`
	FailedSaves   int             `json:"failed_saves,omitempty"`  // checkpoints that could not be written
	Unsaved       int             `json:"unsaved_steps,omitempty"` // steps after the last checkpoint, if the job ended early
	Interruptions int             `json:"interruptions,omitempty"` // times that a detached job lost all its coordinator replicas
	Resizes       int             `json:"resizes"`
	Missed        uint64          `json:"missed,omitempty"` // events that were dropped from the log
	Ended         bool            `json:"ended"`
	Status        *int            `json:"status,omitempty"`
	End           string          `json:"end,omitempty"`
	Flight        string          `json:"flight,omitempty"` // directory of the flight records written on failures
	Events        []control.Event `json:"events"`
}

// account computes a job's summary from its events, which must be in chronological order. missed is the number of
// events that were dropped from the log.
func account(events []control.Event, missed uint64) Account {
	a := Account{Events: events, Missed: missed}
	if len(events) == 0 {
		return a
	}
	a.Job, a.Started = events[0].Job, events[0].T
	saved := 0
	for _, e := range events {
		a.Seconds = e.T - a.Started
		a.Steps = max(a.Steps, e.Step)
		switch e.Event {
		case control.EventRankLost, control.EventHostLost:
			if e.Event == control.EventRankLost {
				a.RanksLost++
			} else {
				a.HostsLost++
			}
		case control.EventStalled:
			a.Stalls++
		case control.EventInterrupted:
			a.Interruptions++
		case control.EventTraining:
			a.Repair += e.Seconds
		case control.EventGeneration:
			a.Generations = max(a.Generations, e.Generation)
		case control.EventSaved:
			a.Checkpoints++
			saved = e.Step
		case control.EventResumed:
			saved = e.Step
		case control.EventSaveFailed:
			a.FailedSaves++
		case control.EventResize:
			a.Resizes++
		case control.EventEnd:
			a.Generations = max(a.Generations, e.Generation)
			a.Ended, a.Status, a.End, a.Flight = true, e.Status, e.Detail, e.Flight
			if e.Status != nil && *e.Status != 0 {
				a.Unsaved = max(a.Steps-saved, 0)
			}
		}
	}
	return a
}

// write prints the account as text: a timeline, the cost of failures, and the outcome.
func (a Account) write(w io.Writer) error {
	if len(a.Events) == 0 {
		_, err := fmt.Fprintln(w, "nothing has happened yet")
		return err
	}
	p := &printer{w: w}
	p.line("job %s · %s", a.Job, time.UnixMicro(int64(a.Started*1e6)).Format("2006-01-02 15:04:05"))
	if a.Missed > 0 {
		p.line("%s missing: only the newest are kept", words.Plural(int(a.Missed), "event"))
	}
	lost := 0.0
	for i, e := range a.Events {
		text := journal.EventLine(e)
		switch e.Event {
		case control.EventEnd:
			continue // printed last, below
		case control.EventFinished:
			text = "finished: " + text
		case control.EventSaved:
			if i+1 < len(a.Events) && a.Events[i+1].Event == control.EventSaved {
				continue // show only the newest of consecutive checkpoints
			}
			if n := inARow(a.Events[:i+1]); n > 1 {
				text = fmt.Sprintf("%d checkpoints saved, the newest at step %d: %s", n, e.Step, e.Detail)
			}
		case control.EventRankLost, control.EventHostLost:
			if lost == 0 {
				lost = e.T
			}
		case control.EventGeneration:
			if lost > 0 {
				text += fmt.Sprintf(" (%s after the loss)", words.Moment(e.T-lost))
			}
			lost = 0
		}
		p.line("%12s  %s", "+"+words.Moment(e.T-a.Started), text)
	}
	p.line("%s", a.sum())
	if a.Flight != "" {
		p.line("flight records of the failures: %s", a.Flight)
	}
	switch {
	case !a.Ended:
		p.line("still running")
	case a.Status != nil && *a.Status != 0:
		p.line("ended with status %d after %s: %s", *a.Status, words.Lasted(seconds(a.Seconds)), a.End)
	default:
		p.line("ended successfully after %s: %s", words.Lasted(seconds(a.Seconds)), a.End)
	}
	return p.err
}

// sum returns one line with the job's totals, such as steps and checkpoints, and the ranks, hosts and time that it
// lost to failures.
func (a Account) sum() string {
	text := fmt.Sprintf("%s · %s · %s", words.Plural(int(a.Generations), "generation"), words.Plural(a.Steps, "step"), words.Plural(a.Checkpoints, "checkpoint"))
	if a.FailedSaves > 0 {
		text += " · " + words.Plural(a.FailedSaves, "failed save")
	}
	if a.Resizes > 0 {
		text += " · asked to resize " + words.Plural(a.Resizes, "time")
	}
	if a.Interruptions > 0 {
		text += " · interrupted " + words.Plural(a.Interruptions, "time")
	}
	switch {
	case a.Unsaved > 0:
		text += " · " + words.Plural(a.Unsaved, "step") + " not saved"
	case a.RanksLost+a.HostsLost+a.FailedSaves+a.Interruptions == 0:
		return text + " · nothing lost"
	}
	if a.RanksLost > 0 {
		text += " · " + words.Plural(a.RanksLost, "rank") + " lost"
	}
	if a.HostsLost > 0 {
		text += " · " + words.Plural(a.HostsLost, "host") + " lost"
	}
	if a.Repair > 0 {
		text += ", " + words.Moment(a.Repair) + " until training resumed"
	}
	return text
}

// inARow returns the number of consecutive checkpoint events at the end of events.
func inARow(events []control.Event) (n int) {
	for i := len(events) - 1; i >= 0 && events[i].Event == control.EventSaved; i-- {
		n++
	}
	return n
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// A printer writes lines and stops at the first error.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) line(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format+"\n", args...)
	}
}

// Explain writes a summary of a job's history to w. The job must be running, or its coordinators must still be
// reachable.
func Explain(ctx context.Context, f Found, asJSON bool, w io.Writer) error {
	v, err := f.Visit(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	all, last, err := allEvents(ctx, v)
	told := account(all, last.Missed)
	if err == nil && !told.Ended {
		told.Steps, err = newest(ctx, v, told.Steps)
	}
	if err != nil {
		return f.unanswered(err)
	}
	return told.print(w, asJSON)
}

// allEvents fetches all of a job's events so far. last is the final response, with Missed totaled over all
// responses.
func allEvents(ctx context.Context, v *control.Visitor) (all []control.Event, last control.EventsReply, err error) {
	for {
		missed := last.Missed
		if last, err = v.Events(ctx, control.EventsRequest{From: last.Next}); err != nil {
			return nil, last, err
		}
		all, last.Missed = append(all, last.Events...), last.Missed+missed
		if last.End != nil || len(last.Events) < journal.StoryAnswer {
			return all, last, nil
		}
	}
}

// newest returns a running job's latest step, or steps if that is larger. It queries the ranks because most steps
// produce no event.
func newest(ctx context.Context, v *control.Visitor, steps int) (int, error) {
	var ranks []job.RankState
	data, err := v.PS(ctx)
	if err == nil {
		err = json.Unmarshal(data, &ranks)
	}
	for _, r := range ranks {
		steps = max(steps, r.Step)
	}
	return steps, err
}

// print writes the account as text or as one JSON object.
func (a Account) print(w io.Writer, asJSON bool) error {
	var err error
	if asJSON {
		lines := json.NewEncoder(w)
		lines.SetEscapeHTML(false) // keep command lines readable
		err = lines.Encode(a)
	} else {
		err = a.write(w)
	}
	if err != nil {
		return outputError(err)
	}
	return nil
}

// pastBytes is the maximum number of bytes that are read from a stored event log.
const pastBytes = 16 << 20

// ExplainFile is like Explain, but reads the events from a file written by gorun events --json.
func ExplainFile(path string, asJSON bool, w io.Writer) error {
	f, err := os.Open(path)
	if err != nil {
		return words.Refuse("%s", strings.TrimPrefix(err.Error(), "open "))
	}
	defer func() { _ = f.Close() }() // opened read-only
	return ExplainPast(path, f, asJSON, w)
}

// ExplainPast is like Explain, but reads JSON events from a reader. place names the source in error messages.
func ExplainPast(place string, from io.Reader, asJSON bool, w io.Writer) error {
	events, err := readEvents(place, from)
	if err != nil {
		return err
	}
	return account(events, 0).print(w, asJSON)
}

// PastEvents prints a stored event log to w, one event per line. It reads the log, in the format of gorun events
// --json, from the given reader. place names the log in error messages.
func PastEvents(place string, from io.Reader, asJSON bool, w io.Writer) error {
	events, err := readEvents(place, from)
	if err != nil {
		return err
	}
	for _, e := range events {
		if err := writeEvent(w, e, asJSON); err != nil {
			return outputError(err)
		}
	}
	return nil
}

func readEvents(place string, from io.Reader) (events []control.Event, err error) {
	for lines := json.NewDecoder(io.LimitReader(from, pastBytes)); ; {
		var e control.Event
		err := lines.Decode(&e)
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil && (e.Job == "" || e.Event == "") {
			err = fmt.Errorf("missing job or event field")
		}
		if err != nil {
			return nil, words.Refuse("%s", fmt.Sprintf("%s: line %d: %v; expected the output of gorun events --json", place, len(events)+1, err))
		}
		events = append(events, e)
	}
	if len(events) == 0 {
		return nil, words.Refuse("%s", place+": no events; expected the output of gorun events --json")
	}
	return events, nil
}
