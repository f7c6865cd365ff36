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
	updateEvery = 400 * time.Millisecond // without a batch: ranks and logs change too
	mostLines   = 200                    // of the logs in one update: the newest
	lineBytes   = 2000                   // of a line are shown
)

// update is one server-sent event: how the job stands, and what is new of curves, events and logs.
// Times are seconds since the job began.
type update struct {
	Run         *view.Run  `json:"run,omitempty"` // in the first, as are the names of a bill's parts
	Parts       []string   `json:"parts,omitempty"`
	Age         float64    `json:"age"`
	Stepped     float64    `json:"stepped"` // when the newest step was
	Step        int        `json:"step"`
	Steps       int        `json:"steps"` // 0 where unknown, as is Epochs
	Epoch       int        `json:"epoch"`
	Epochs      int        `json:"epochs"`
	Loss        *float64   `json:"loss"`
	Skipped     bool       `json:"skipped"` // the newest step was not finite
	Generation  uint64     `json:"generation"`
	Lately      bill       `json:"lately"`
	Whole       bill       `json:"whole"`
	Ranks       []rank     `json:"ranks"`
	Curves      []patch    `json:"curves,omitempty"`
	Events      []happened `json:"events,omitempty"`
	Generations []happened `json:"generations,omitempty"` // all, where there is a new one
	Lines       []line     `json:"lines,omitempty"`
	Dropped     int        `json:"dropped"`
	End         *ending    `json:"end,omitempty"`
}

// happened is an event, and its line for people.
type happened struct {
	control.Event
	At   float64 `json:"at"`
	Line string  `json:"line"`
}

// line is one of the logs.
type line struct {
	Origin control.Origin `json:"origin"`
	Text   string         `json:"text"`
}

// ending is the verdict.
type ending struct {
	control.End
	Stopped bool            `json:"stopped"` // somebody has asked for it
	Values  *control.Values `json:"values,omitempty"`
}

// cursor is what one open page has been sent.
type cursor struct {
	begun      bool
	curves     []seen
	events     int
	generation uint64
	line       uint64
	outdated   <-chan struct{} // closed when there is more
}

// stream sends updates until the page is closed, at either end. A slow reader gets fewer, and holds up nobody.
func (p *Page) stream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // the gate forgets it
	if !p.gate.Prove(r.Context().Value(connection{}).(net.Conn), true) {
		http.Error(w, fmt.Sprintf("%d pages of this job are open already: close one", mostWatchers), http.StatusServiceUnavailable)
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
			_ = out.SetWriteDeadline(time.Now().Add(writeWithin)) // else writing fails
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

// admit has Close wait for one more stream, unless it has begun to.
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

// update is what a page lacks. It shares nothing that changes with the state.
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
	u.Events, c.events = s.shown(s.events[max(0, len(s.events)-(s.told-c.events)):]), s.told
	if c.generation != s.generation {
		u.Generations, c.generation = s.shown(s.generations), s.generation
	}
	if v := s.end; v != nil {
		u.Age = v.Seconds
		u.End = &ending{control.End{OK: v.OK, Status: v.Status, Line: v.Line()}, v.Stopped(), v.Values}
	}
	p.mu.Unlock()
	if !c.begun {
		u.Run, u.Parts, c.begun = &p.run, slices.Clone(journal.PartNames[:]), true
	}
	u.Lines = p.lines(ctx, c)
	return u
}

func (s *state) shown(events []control.Event) (all []happened) {
	for _, e := range events {
		all = append(all, happened{e, e.T - s.started, journal.EventLine(e)})
	}
	return all
}

// lines are the newest of the logs that a page lacks.
func (p *Page) lines(ctx context.Context, c *cursor) (all []line) {
	after := p.config.Log(ctx, control.LogRequest{From: math.MaxUint64}).After
	if after == c.line {
		return nil
	}
	from := max(c.line, after-min(after, mostLines))
	if from > c.line {
		all = append(all, line{control.FromGorun, fmt.Sprintf("… %d lines are left out here: gorun logs %s shows them", from-c.line, p.run.Job)})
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
