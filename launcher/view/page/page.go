// Package page serves a live page of a run, and the run's numbers for Prometheus.
//
//	Show ──► state: thinned curves, totals, events ──► /live     what has changed, after each batch
//	                                               └─► /metrics
//
// The state is bounded, however long a job runs. Ranks and logs are asked for only while somebody watches.
package page

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/gate"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
)

// Config says where a page is served, and what it may ask the job.
type Config struct {
	Address string // as Address returns it
	Token   string // that requests must bear; "" for none
	Ranks   func() []job.RankState
	Log     func(context.Context, control.LogRequest) control.LogReply
	// Listening is told the page's URL or, once, why the port can't be had. The page then keeps trying.
	Listening func(url string, err error)
}

const (
	mostWatchers  = 64  // pages that are open at once
	mostStrangers = 256 // other connections; one more turns out the oldest
	// lastWithin is how long open pages have to take the end of the job.
	lastWithin = 2 * time.Second
)

// Page is the view.
type Page struct {
	config  Config
	run     view.Run
	gate    gate.Gate
	closing chan struct{}
	streams sync.WaitGroup // Add is called under mu, before closing is closed

	// These belong to the goroutine that calls Show and Close.
	server  *http.Server // nil until the port is had
	served  sync.WaitGroup
	refused bool

	mu    sync.Mutex
	state state
	shown chan struct{} // closed by the next batch
}

// Open begins to serve the page of a run.
func Open(c Config, run view.Run) *Page {
	p := &Page{
		config: c, run: run, closing: make(chan struct{}), shown: make(chan struct{}), state: newState(run),
		gate: gate.Gate{Strangers: mostStrangers, Members: mostWatchers},
	}
	p.listen()
	return p
}

// Show takes in a batch. It never fails, so that a page that gets its port late has the whole run.
func (p *Page) Show(_ context.Context, b view.Batch) error {
	p.mu.Lock()
	p.state.add(b)
	close(p.shown)
	p.shown = make(chan struct{})
	p.mu.Unlock()
	if p.server == nil && b.End == nil {
		p.listen()
	}
	return nil
}

// listen serves, if the port is free. Keepers that share a host get it one after the other.
func (p *Page) listen() {
	l, err := listen(p.config.Address)
	if err != nil {
		if !p.refused {
			p.config.Listening("", err)
		}
		p.refused = true
		return
	}
	p.server = p.newServer()
	p.served.Go(func() { _ = p.server.Serve(l) }) // until Close
	p.config.Listening(URL(l.Addr().String(), ""), nil)
}

// Close sends open pages the last state, and gives up the port.
func (p *Page) Close(ctx context.Context) error {
	p.mu.Lock()
	close(p.closing)
	p.mu.Unlock()
	if p.server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lastWithin)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = p.server.Close() }) // which ends the writes to slow readers
	defer stop()
	p.streams.Wait()
	_ = p.server.Close() // nothing is lost with the listener
	p.served.Wait()
	return nil
}
