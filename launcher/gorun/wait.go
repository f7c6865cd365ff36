package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/queue"
)

const (
	longestWait  = "168h"           // with --wait alone
	sayEvery     = 10 * time.Second // how a waiting job stands, at most
	silentFor    = 30 * time.Second // agents, before a job that waits gives up
	lookLeast    = time.Second      // between two looks at the queue
	lookPerHost  = 20 * time.Millisecond
	lookMost     = 20 * time.Second // a place ends after a minute without a word
	lookScatters = 250 * time.Millisecond
)

var errWaited = errors.New("the bound of --wait has passed")

// waiter has a job wait for its turn in the queue of a cluster.
type waiter struct {
	roster *roster
	bound  time.Duration
	spread bool

	since  time.Time
	id     string
	place  *cluster.Place // nil for none
	outrun atomic.Bool
}

// Wait returns when it is the job's turn.
func (w *waiter) Wait(ctx context.Context, want launcher.Wanted, say func(string)) (free []hosts.Host, keep []string, err error) {
	if w.since.IsZero() {
		w.since, w.id = time.Now(), rand.Text()
	}
	ctx, cancel := context.WithDeadlineCause(ctx, w.since.Add(w.bound), errWaited)
	defer cancel()
	tells, heard, stands := teller{}, time.Now(), "waits for its turn"
	for again := w.outrun.Swap(false); ; again = true {
		if again {
			pause := time.NewTimer(lookAgain(len(w.roster.known().Hosts())) + mathrand.N(lookScatters))
			select {
			case <-pause.C:
			case <-ctx.Done():
			}
			pause.Stop()
		}
		var turn queue.Turn
		if ctx.Err() == nil {
			turn, free, keep, err = w.look(ctx, want)
		}
		switch {
		case errors.Is(context.Cause(ctx), errWaited):
			return nil, nil, &launcher.Refusal{Status: control.StatusTemporary, Text: queue.Late(w.bound, stands)}
		case ctx.Err() != nil:
			return nil, nil, context.Cause(ctx)
		case errors.Is(err, cluster.ErrStopped):
			return nil, nil, &launcher.Refusal{Status: 128 + int(syscall.SIGTERM), Text: err.Error()}
		case err != nil && time.Since(heard) > silentFor:
			return nil, nil, err
		case err != nil:
			continue
		case turn.Now:
			return free, keep, nil
		}
		heard, stands = time.Now(), turn.String()
		if tells.tell(stands, heard) {
			say(stands)
		}
	}
}

// look asks all hosts how the queue is, having said that this job is in it.
func (w *waiter) look(ctx context.Context, want launcher.Wanted) (turn queue.Turn, free []hosts.Host, keep []string, err error) {
	if _, err = w.roster.all(ctx); err != nil {
		return turn, nil, nil, err
	}
	client := w.roster.known()
	own := queue.Ticket{ID: w.id, User: person(), Job: want.Job, Slots: want.Slots, On: w.roster.on, Spread: w.spread, Waited: time.Since(w.since)}
	if w.place != nil {
		if err = w.place.Renew(own); errors.Is(err, cluster.ErrStopped) {
			return turn, nil, nil, err
		}
	}
	if w.place == nil || err != nil {
		w.Leave()
		if w.place, err = client.Enqueue(ctx, own); errors.Is(err, cluster.ErrUsage) {
			err = nil // agents are older, and keep no places: it waits without one
		}
	}
	q := client.Queue(ctx)
	turns, open := q.Line(own)
	turn = turns[slices.IndexFunc(turns, func(t queue.Turn) bool { return t.ID == w.id })]
	for _, h := range q.Hosts {
		if !client.Suits(h) {
			continue
		}
		keep = append(keep, h.Name)
		slots := turn.Kept[h.Name]
		if want.More && h.Has(own.On) {
			slots += openOn(open, h.Name)
		}
		if slots > 0 {
			free = append(free, hosts.Host{Name: h.Name, Slots: slots})
		}
	}
	return turn, free, keep, err
}

// Outrun says whether a host had fewer slots than it was asked for, or was lost.
func (w *waiter) Outrun() bool { return w.outrun.Load() }

// refused hears why a host has started no agent.
func (w *waiter) refused(err error) {
	if errors.Is(err, cluster.ErrSlots) || errors.Is(err, cluster.ErrLost) || errors.Is(err, cluster.ErrNobody) {
		w.outrun.Store(true)
	}
}

// Leave gives the place up.
func (w *waiter) Leave() {
	w.place.Leave()
	w.place = nil
}

func openOn(open []queue.Host, name string) int {
	if i := slices.IndexFunc(open, func(h queue.Host) bool { return h.Name == name }); i >= 0 {
		return open[i].Free
	}
	return 0
}

// lookAgain is how long to wait between two looks. It takes a connection to each host.
func lookAgain(hosts int) time.Duration {
	return min(max(time.Duration(hosts)*lookPerHost, lookLeast), lookMost)
}

// patience is the value of --wait, which needs none.
type patience struct{ d *time.Duration }

func (p patience) Set(text string) error {
	d := time.Duration(0)
	if err := (duration{&d}).Set(text); err != nil || d <= 0 {
		return errDuration
	}
	*p.d = d
	return nil
}

func (p patience) String() string { return duration(p).String() }

// Type has the help show a flag that needs no value.
func (patience) Type() string { return "bool" }

// teller says only what is new, and not all the time.
type teller struct {
	last string
	at   time.Time
}

func (t *teller) tell(text string, now time.Time) bool {
	if text == t.last || !t.at.IsZero() && now.Sub(t.at) < sayEvery {
		return false
	}
	t.last, t.at = text, now
	return true
}

// yields refuses a job that doesn't wait, if others do and there are not enough slots beside theirs.
func (c *command) yields(np int) error {
	open := 0
	for _, h := range c.options.Hosts {
		open += h.Slots
	}
	if c.kept == 0 || open > 0 && np <= open {
		return nil
	}
	instead := ""
	if open > 0 {
		instead = fmt.Sprintf(", or lower -np to %d", open)
	}
	return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf("free slots: %d, and %d of them kept for jobs that wait, which gorun ps shows: take a place in the queue with --wait%s", open+c.kept, c.kept, instead)}
}
