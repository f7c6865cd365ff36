package page

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

const (
	updateEvery = 400 * time.Millisecond // interval when no batch arrives, since ranks and logs change too
	maxLines    = 200                    // log lines per update; the newest are sent
	lineBytes   = 2000                   // longer lines are truncated
)

// An update is one server-sent event to a browser that shows the dashboard. It holds the job's status and any new
// curve points, events and log lines. Times are in seconds since the job began.
type update struct {
	Run         *view.Run   `json:"run,omitempty"` // only in the first update, like Parts, the names of the step phases
	Parts       []string    `json:"parts,omitempty"`
	Age         float64     `json:"age"`
	Stepped     float64     `json:"stepped"` // time of the latest step
	Step        int         `json:"step"`
	Steps       int         `json:"steps"` // 0 if unknown, like Epochs
	Epoch       int         `json:"epoch"`
	Epochs      int         `json:"epochs"`
	Loss        *float64    `json:"loss"`
	Skipped     bool        `json:"skipped"` // the latest step had non-finite values
	Generation  uint64      `json:"generation"`
	Lately      stepTimings `json:"lately"`
	Whole       stepTimings `json:"whole"`
	Ranks       []rank      `json:"ranks"`
	Curves      []patch     `json:"curves,omitempty"`
	Events      []pageEvent `json:"events,omitempty"`
	Generations []pageEvent `json:"generations,omitempty"` // the full list, sent when a new generation starts
	Lines       []line      `json:"lines,omitempty"`
	Dropped     int         `json:"dropped"`
	End         *outcome    `json:"end,omitempty"`
}

// A pageEvent is an event with its human-readable description.
type pageEvent struct {
	control.Event
	At   float64 `json:"at"`
	Line string  `json:"line"`
}

// line is one line of the job's output, as sent to the dashboard.
type line struct {
	Origin control.Origin `json:"origin"`
	Text   string         `json:"text"`
}

// outcome describes how the job ended, for display on the dashboard.
type outcome struct {
	control.End
	Stopped bool            `json:"stopped"` // the job was stopped on request
	Values  *control.Values `json:"values,omitempty"`
}

// A cursor records which curve points, events and log lines have been sent to one browser.
type cursor struct {
	begun      bool
	curves     []seen
	events     int
	generation uint64
	line       uint64
	outdated   <-chan struct{} // closed when new data is available
}

// stream handles GET /live. It sends dashboard updates as server-sent events until the job ends or either side
// closes the connection. A slow client receives fewer updates and blocks nothing.
func (p *Page) stream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // the connection limiter stops tracking it after this request
	if !p.gate.Prove(r.Context().Value(connection{}).(net.Conn), true) {
		http.Error(w, fmt.Sprintf("%d pages of this job are open already: close one", maxClients), http.StatusServiceUnavailable)
		return
	}
	defer p.gate.Leave()
	if !p.admit() {
		http.Error(w, "this page is closing", http.StatusServiceUnavailable)
		return
	}
	defer p.streams.Done()
	w.Header().Set("Content-Type", "text/event-stream")
	out, tick := http.NewResponseController(w), time.NewTicker(updateEvery)
	defer tick.Stop()
	var c cursor
	for last := false; ; {
		u := p.update(r.Context(), &c)
		data, err := json.Marshal(u)
		if err == nil {
			_ = out.SetWriteDeadline(time.Now().Add(writeTimeout)) // if this fails, so does the write
			_, err = fmt.Fprintf(w, "data: %s\n\n", data)
		}
		if err != nil || out.Flush() != nil || last || u.End != nil {
			return
		}
		tick.Reset(updateEvery)
		select {
		case <-tick.C:
		case <-c.outdated:
		case <-p.closing:
			last = true
		case <-r.Context().Done():
			return
		}
	}
}

// admit registers a /live request, so that Close waits for it to finish. It returns false if Close has already
// begun.
func (p *Page) admit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.closing:
		return false
	default:
		p.streams.Add(1)
		return true
	}
}

// update returns the data that a client has not received yet. The result shares no mutable memory with the state.
func (p *Page) update(ctx context.Context, c *cursor) update {
	living := p.config.Ranks()
	p.mu.Lock()
	s := &p.state
	c.outdated = p.shown
	u := update{Step: s.last.Step, Epoch: s.last.Epoch, Loss: s.last.Loss, Skipped: s.last.Skipped, Generation: s.generation, Whole: s.whole, Dropped: s.dropped}
	u.Steps, u.Epochs = s.last.Planned()
	u.Stepped = max(0, s.last.T-s.started)
	u.Age = max(time.Since(p.run.Started).Seconds(), u.Stepped)
	var waited map[int]float64
	u.Lately, waited = s.lately()
	u.Ranks = s.ranks(living, waited)
	c.curves = append(c.curves, make([]seen, len(s.curves)-len(c.curves))...)
	for i, curve := range s.curves {
		if patch, changed := curve.since(&c.curves[i]); changed {
			u.Curves = append(u.Curves, patch)
		}
	}
	u.Events, c.events = s.shown(s.events[max(0, len(s.events)-(s.eventCount-c.events)):]), s.eventCount
	if c.generation != s.generation {
		u.Generations, c.generation = s.shown(s.generations), s.generation
	}
	if v := s.end; v != nil {
		u.Age = v.Seconds
		u.End = &outcome{control.End{OK: v.OK, Status: v.Status, Line: v.Line()}, v.Stopped(), v.Values}
	}
	p.mu.Unlock()
	if !c.begun {
		u.Run, u.Parts, c.begun = &p.run, slices.Clone(journal.PartNames[:]), true
	}
	u.Lines = p.lines(ctx, c)
	return u
}

func (s *state) shown(events []control.Event) (all []pageEvent) {
	for _, e := range events {
		all = append(all, pageEvent{e, e.T - s.started, journal.EventLine(e)})
	}
	return all
}

// lines returns the newest log lines that a client has not received yet.
func (p *Page) lines(ctx context.Context, c *cursor) (all []line) {
	after := p.config.Log(ctx, control.LogRequest{From: math.MaxUint64}).After
	if after == c.line {
		return nil
	}
	from := max(c.line, after-min(after, maxLines))
	if from > c.line {
		all = append(all, line{control.FromGorun, fmt.Sprintf("… %d lines omitted: gorun logs %s shows them", from-c.line, p.run.Job)})
	}
	r := p.config.Log(ctx, control.LogRequest{From: from, Notes: true})
	c.line = r.Next
	for _, piece := range r.Lines {
		for text := range bytes.Lines(piece.Text) {
			if text = bytes.TrimRight(text, "\r\n"); len(text) > lineBytes {
				text = append(text[:lineBytes:lineBytes], "…"...)
			}
			all = append(all, line{piece.Origin, string(text)})
		}
	}
	return all
}
