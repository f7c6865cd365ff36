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

// Account is a job's story added up, from its events.
type Account struct {
	Job           string          `json:"job"`
	Started       float64         `json:"started"` // Unix seconds
	Seconds       float64         `json:"seconds"` // to its end, or to its newest event
	Generations   uint64          `json:"generations"`
	Steps         int             `json:"steps"`
	RanksLost     int             `json:"ranks_lost"`
	HostsLost     int             `json:"hosts_lost"`
	Stalls        int             `json:"stalls"`         // ranks that hung
	Repair        float64         `json:"repair_seconds"` // without a step, after losses
	Checkpoints   int             `json:"checkpoints"`
	FailedSaves   int             `json:"failed_saves,omitempty"`  // checkpoints that could not be written
	Unsaved       int             `json:"unsaved_steps,omitempty"` // that a job which ended early has in no checkpoint
	Interruptions int             `json:"interruptions,omitempty"` // times that a detached job lost all its keepers
	Resizes       int             `json:"resizes"`
	Missed        uint64          `json:"missed,omitempty"` // events that weren't kept
	Ended         bool            `json:"ended"`
	Status        *int            `json:"status,omitempty"`
	End           string          `json:"end,omitempty"`
	Flight        string          `json:"flight,omitempty"` // folder of what ranks did last before failures
	Events        []control.Event `json:"events"`
}

// account adds events up. Their order is that in which they happened.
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

// write tells the account to people: when what happened, what it cost, how it ended.
func (a Account) write(w io.Writer) error {
	if len(a.Events) == 0 {
		_, err := fmt.Fprintln(w, "nothing has happened yet")
		return err
	}
	p := &printer{w: w}
	p.line("job %s · %s", a.Job, time.UnixMicro(int64(a.Started*1e6)).Format("2006-01-02 15:04:05"))
	if a.Missed > 0 {
		p.line("%s missing: the newest are kept", words.Plural(int(a.Missed), "event"))
	}
	lost := 0.0
	for i, e := range a.Events {
		text := journal.EventLine(e)
		switch e.Event {
		case control.EventEnd:
			continue // the last line
		case control.EventFinished:
			text = "finished: " + text
		case control.EventSaved:
			if i+1 < len(a.Events) && a.Events[i+1].Event == control.EventSaved {
				continue // of several in a row the newest counts
			}
			if n := inARow(a.Events[:i+1]); n > 1 {
				text = fmt.Sprintf("%d checkpoints saved, the newest of step %d: %s", n, e.Step, e.Detail)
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
		p.line("what ranks did last before failures: %s", a.Flight)
	}
	switch {
	case !a.Ended:
		p.line("still running")
	case a.Status != nil && *a.Status != 0:
		p.line("ended with status %d after %s: %s", *a.Status, words.Lasted(seconds(a.Seconds)), a.End)
	default:
		p.line("ended well after %s: %s", words.Lasted(seconds(a.Seconds)), a.End)
	}
	return p.err
}

// sum is what there was of each, and what losses cost.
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
		text += ", " + words.Moment(a.Repair) + " until training went on"
	}
	return text
}

// inARow is how many of the last events are checkpoints.
func inARow(events []control.Event) (n int) {
	for i := len(events) - 1; i >= 0 && events[i].Event == control.EventSaved; i-- {
		n++
	}
	return n
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// printer writes lines until one can't be written.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) line(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format+"\n", args...)
	}
}

// Explain tells the story of a job that is running, or that its keepers still tell of.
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
	return told.tell(w, asJSON)
}

// allEvents asks for all that has happened so far. The last answer counts all events that were missed.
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

// newest is the step that a running job has come to, at least so many: most steps are no
// event.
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

// tell writes the account for people or, as one object, for machines.
func (a Account) tell(w io.Writer, asJSON bool) error {
	var err error
	if asJSON {
		lines := json.NewEncoder(w)
		lines.SetEscapeHTML(false) // commands are easier to read as they were typed
		err = lines.Encode(a)
	} else {
		err = a.write(w)
	}
	if err != nil {
		return writing(err)
	}
	return nil
}

// pastBytes is how much of a file of events is read.
const pastBytes = 16 << 20

// ExplainFile tells the story of the events in a file, as gorun events --json writes them.
func ExplainFile(path string, asJSON bool, w io.Writer) error {
	f, err := os.Open(path)
	if err != nil {
		return words.Refuse("%s", strings.TrimPrefix(err.Error(), "open "))
	}
	defer func() { _ = f.Close() }() // it was only read
	return ExplainPast(path, f, asJSON, w)
}

// ExplainPast tells the story of events that come from a place.
func ExplainPast(place string, from io.Reader, asJSON bool, w io.Writer) error {
	events, err := readEvents(place, from)
	if err != nil {
		return err
	}
	return account(events, 0).tell(w, asJSON)
}

// PastEvents writes events that come from a place, a line each.
func PastEvents(place string, from io.Reader, asJSON bool, w io.Writer) error {
	events, err := readEvents(place, from)
	if err != nil {
		return err
	}
	for _, e := range events {
		if err := writeEvent(w, e, asJSON); err != nil {
			return writing(err)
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
			err = fmt.Errorf("an object without job and event")
		}
		if err != nil {
			return nil, words.Refuse("%s", fmt.Sprintf("%s: line %d: %v: want what gorun events --json writes", place, len(events)+1, err))
		}
		events = append(events, e)
	}
	if len(events) == 0 {
		return nil, words.Refuse("%s", place+": it has no events: want what gorun events --json writes")
	}
	return events, nil
}
