package launcher

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// desk is where an engine hears from its ranks, and answers those who ask about the job.
type desk struct {
	nc     *nats.Conn
	hub    *control.Hub
	server *journal.Server
}

// teller takes in events for an engine.
type teller func(job.Event) error

// open connects an engine to its broker and gives it what it acts by. What is shown is kept in its folder
// from now on. A launcher and a keeper differ in their part among the hubs of the job, and in how the engine
// is told what ranks say and what people ask for.
func (l *launch) open(e *engine, b *broker, folder string, role func() control.Role, ranks, people teller) (_ *desk, err error) {
	d := new(desk)
	defer func() {
		if err != nil {
			d.close()
		}
	}()
	if d.nc, err = b.connect(); err != nil {
		return nil, err
	}
	store := rendezvous.NewMemory()
	var handler control.Handler = workerEvents{ranks}
	if e.share != nil {
		handler = keptEvents{workerEvents{ranks}, e}
	}
	if d.hub, err = control.NewSharedHub(d.nc, l.job, store, handler, role); err != nil {
		return nil, err
	}
	d.server, err = journal.NewServer(outputIn(folder), l.job, l.out, l.stopWithin(), people, e.mayResize, e.mayDrain)
	if err != nil {
		return nil, refuse("folder for the job: %v", err)
	}
	d.server.Now = e.wall
	e.mu.Lock()
	e.stalls, e.paces = job.NewStalls(l.Stall), job.NewPaces(l.EvictSlow)
	e.store, e.command, e.order, e.joined = store, d.hub.Command, l.order, l.joined
	e.look = l.Reach.spare()
	e.out, e.plain, e.eventLog = l.out, !l.out.Live(), d.server.EventLog
	e.views = l.newViews(e, d)
	e.eventLog.Also = e.views.Event
	e.mu.Unlock()
	return d, errors.Join(d.hub.ServeSteering(d.server.Steering()), d.hub.ServePS(e.ps))
}

// close ends what was opened so far.
func (d *desk) close() {
	if d.server != nil {
		d.server.Backlog.Close()
	}
	if d.hub != nil {
		_ = d.hub.Close() // it has told all it had to tell, or other keepers tell it
	}
	if d.nc != nil {
		d.nc.Close()
	}
}

// stopWithin returns how long the job may take to end once it is asked to.
func (l *launch) stopWithin() time.Duration {
	if l.Checkpoint.Dir == "" {
		return l.Grace
	}
	return l.Grace + control.SavePatience
}
