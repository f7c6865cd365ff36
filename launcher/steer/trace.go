package steer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/trace"
	"github.com/gorun-ml/gorun/launcher/words"
)

// flightsWithin is the timeout for ranks to send their flight records, the logs of their recent operations.
const flightsWithin = 5 * time.Second

// Trace fetches the flight records (logs of recent operations) of a job's ranks. If the job has ended, it instead
// reads the records that the ranks left on disk. By default they are under state, gorun's state directory.
func Trace(ctx context.Context, f Found, state string) (trace.Job, error) {
	v, err := f.Visit(ctx)
	if err != nil {
		return trace.Job{}, err
	}
	defer v.Close()
	j, err := askFlights(ctx, v)
	switch {
	case err != nil:
		return j, f.unanswered(err)
	case len(j.Flights) > 0:
		j.Name = f.Job
		return j, nil
	case len(j.Events) > 0 && account(j.Events, 0).Ended:
		return traceEnded(j.Events, state)
	}
	return j, &words.Refusal{Status: control.StatusTemporary, Text: "job " + f.Job +
		": no rank sent a flight record; retry once the job is training (ranks that don't call worker.Run, " +
		"or that use an older release, never send one)"}
}

// askFlights requests the flight records (logs of recent operations) from a running job's ranks, along with the
// job's events. It reads the job's clock before and after the request, so that the ranks' clocks can be aligned
// with it.
func askFlights(ctx context.Context, v *control.Visitor) (j trace.Job, err error) {
	var ranks []job.RankState
	data, err := v.PS(ctx)
	if err == nil {
		err = json.Unmarshal(data, &ranks)
	}
	if err != nil {
		return j, err
	}
	before, err := v.Events(ctx, control.EventsRequest{From: math.MaxUint64})
	if err != nil {
		return j, err
	}
	if j.Flights, err = v.Flights(ctx, len(ranks), flightsWithin); err != nil {
		return j, err
	}
	var after control.EventsReply
	if j.Events, after, err = allEvents(ctx, v); err == nil && len(j.Events) > 0 && j.Events[0].Event == control.EventStarted && after.End == nil {
		j.Asked, j.Answered = j.Events[0].T+before.Age, j.Events[0].T+after.Age
	}
	return j, err
}

// TracePast reads the flight records (logs of recent operations) that the ranks of an ended job left on disk. It
// finds them through the job's event log, which it reads as JSON from the given reader. place names that log in
// error messages, and state is gorun's state directory.
func TracePast(place string, from io.Reader, state string) (trace.Job, error) {
	events, err := readEvents(place, from)
	if err != nil {
		return trace.Job{}, err
	}
	return traceEnded(events, state)
}

func traceEnded(events []control.Event, state string) (j trace.Job, err error) {
	a := account(events, 0)
	j = trace.Job{Name: a.Job, Events: events, Left: true}
	j.Flights, err = trace.Read(cmp.Or(a.Flight, filepath.Join(state, "flight", a.Job)))
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return j, words.Refuse("job %s: %v", a.Job, err)
	case len(j.Flights) > 0:
		return j, nil
	case a.Status != nil && *a.Status == 0 && a.RanksLost+a.HostsLost == 0:
		return j, words.Refuse("job %s ended successfully, and only failures leave flight records; run gorun trace while a job is running", a.Job)
	}
	return j, words.Refuse("job %s has ended and left no flight records on this host; try one of its hosts, or trace a running job", a.Job)
}

// TraceFolder reads the flight records (logs of recent operations) that the ranks of one job wrote to dir.
func TraceFolder(dir string) (j trace.Job, err error) {
	if j.Flights, err = trace.Read(dir); err != nil {
		return j, words.Refuse("%s: %v", dir, words.Reason(err))
	}
	if len(j.Flights) == 0 {
		return j, words.Refuse("%s has no flight records; expected one job's directory, with rank-N-generation-G.jsonl files", dir)
	}
	j.Name, j.Left = j.Flights[0].Head.Job, true
	if slices.ContainsFunc(j.Flights, func(f control.Flight) bool { return f.Head.Job != j.Name }) {
		return j, words.Refuse("%s has flight records of several jobs; put each job's records in a separate directory", dir)
	}
	return j, nil
}
