package launcher

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// endpoints holds the broker connection and the servers through which an engine, the job's event loop, receives
// messages from ranks and answers queries about the job.
type endpoints struct {
	nc     *nats.Conn
	hub    *control.Hub
	server *journal.Server
}

// An eventSink delivers an event to the engine, the event loop that drives the job's state machine.
type eventSink func(job.Event) error

// open connects e, the job's event loop, to the message broker b, starts serving the job's control plane, and sets
// e's dependencies. From then on, the job's output is also stored in folder.
//
// The callback role tells whether this process is the leader, which answers requests. The callback ranks receives
// the events that come from the job's ranks. The callback users receives those from commands such as gorun stop.
func (l *launch) open(e *engine, b *broker.Broker, folder string, role func() control.Role, ranks, users eventSink) (_ *endpoints, err error) {
	d := new(endpoints)
	defer func() {
		if err != nil {
			d.close()
		}
	}()
	if d.nc, err = b.Connect(); err != nil {
		return nil, err
	}
	store := rendezvous.NewMemory()
	var handler control.Handler = workerEvents{ranks}
	if e.share != nil {
		handler = replicatedEvents{workerEvents{ranks}, e}
	}
	if d.hub, err = control.NewSharedHub(d.nc, l.job, store, handler, role); err != nil {
		return nil, err
	}
	d.server, err = journal.NewServer(outputIn(folder), l.job, l.out, l.stopWithin(), users, e.mayResize, e.mayDrain)
	if err != nil {
		return nil, refuse("cannot create the job's directory: %v", err)
	}
	d.server.Now = e.wall
	e.mu.Lock()
	e.stalls, e.paces = job.NewStalls(l.Stall), job.NewPaces(l.EvictSlow)
	e.store, e.command, e.order, e.joined = store, d.hub.Command, l.order, l.joined
	l.tf.hosts = func() []string { return e.job.GangHosts() }
	e.look = l.Reach.spare()
	e.out, e.plain, e.eventLog = l.out, !l.out.Live(), d.server.EventLog
	e.views = l.newViews(e, d)
	e.eventLog.Also = e.views.Event
	e.mu.Unlock()
	return d, errors.Join(d.hub.ServeSteering(d.server.Steering()), d.hub.ServePS(e.ps))
}

// close closes the file of stored output, the control plane's message hub and the broker connection, skipping any
// that was not opened.
func (d *endpoints) close() {
	if d.server != nil {
		d.server.Backlog.Close()
	}
	if d.hub != nil {
		_ = d.hub.Close() // nothing is left to send, or another replica sends it
	}
	if d.nc != nil {
		d.nc.Close()
	}
}

// stopWithin returns how long the job may take to end after a stop request.
func (l *launch) stopWithin() time.Duration {
	if l.Checkpoint.Dir == "" {
		return l.Grace
	}
	return l.Grace + control.SavePatience
}
