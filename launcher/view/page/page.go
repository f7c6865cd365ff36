// Package page (implementation detail) serves a live web page for a run, and the run's metrics for Prometheus.
//
//	Show ──► state: thinned curves, totals, events ──► /live     what has changed, after each batch
//	                                               └─► /metrics
//
// The state is bounded regardless of how long a job runs. Rank states and logs are fetched only while a client is
// connected.
package page

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/gate"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
)

// Config specifies where a job's live dashboard is served, and how it queries the job's ranks and logs.
type Config struct {
	Address string // as returned by Address
	Token   string // bearer token required of requests; "" for none
	Ranks   func() []job.RankState
	Log     func(context.Context, control.LogRequest) control.LogReply
	// Listening is called with the page's URL. If the port is unavailable, it is called once with the error, and
	// the page keeps retrying.
	Listening func(url string, err error)
}

const (
	maxClients         = 64  // concurrently open pages
	maxUnauthenticated = 256 // other connections; at the limit, a new one evicts the oldest
	// closeTimeout is how long open pages are given to receive the end of the job.
	closeTimeout = 2 * time.Second
)

// A Page is the [view.View] that serves a job's live dashboard and Prometheus metrics over HTTP.
type Page struct {
	config  Config
	run     view.Run
	gate    gate.Gate
	closing chan struct{}
	streams sync.WaitGroup // Add is called under mu, before closing is closed

	// Owned by the goroutine that calls Show and Close.
	server  *http.Server // nil until the port is bound
	served  sync.WaitGroup
	refused bool

	mu    sync.Mutex
	state state
	shown chan struct{} // closed by the next batch
}

// Open starts an HTTP server for the live dashboard of a run.
func Open(c Config, run view.Run) *Page {
	p := &Page{
		config: c, run: run, closing: make(chan struct{}), shown: make(chan struct{}), state: newState(run),
		gate: gate.Gate{Strangers: maxUnauthenticated, Members: maxClients},
	}
	p.listen()
	return p
}

// Show adds a batch of steps and events to the dashboard, and retries binding the port if necessary. It never
// fails, so that a dashboard that binds its port late still shows the whole run.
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

// listen starts the server if the port is free. Coordinator replicas on the same host bind the port in turn.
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

// Close sends the final state to the connected browsers and stops the server.
func (p *Page) Close(ctx context.Context) error {
	p.mu.Lock()
	close(p.closing)
	p.mu.Unlock()
	if p.server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = p.server.Close() }) // aborts writes to slow clients
	defer stop()
	p.streams.Wait()
	_ = p.server.Close() // a failure to close the listener loses no data
	p.served.Wait()
	return nil
}
