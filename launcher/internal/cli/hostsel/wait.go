package hostsel

import (
	"context"
	"crypto/rand"
	"errors"
	mathrand "math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/queue"
)

const (
	statusInterval     = 10 * time.Second // minimum interval between queue status messages
	unreachableTimeout = 30 * time.Second // how long agents may be unreachable before a queued job gives up
	minPoll            = time.Second      // minimum interval between queue polls
	pollPerHost        = 20 * time.Millisecond
	maxPoll            = 20 * time.Second // a queue entry expires unless it is renewed within a minute
	pollJitter         = 250 * time.Millisecond
)

var errWaitTimeout = errors.New("the --wait timeout has expired")

// A waiter implements --wait. It keeps a job in a cluster's queue until enough slots are free.
type waiter struct {
	tracker *hostTracker
	timeout time.Duration
	spread  bool

	since  time.Time
	id     string
	entry  *cluster.Place // nil if not enqueued
	outrun atomic.Bool
}

// Wait blocks until the job's turn in the queue has come, or the --wait timeout expires. It returns the slots that
// the job may use, and the names of the hosts that could run its coordinator. It reports the queue status through
// say.
func (w *waiter) Wait(ctx context.Context, want launcher.Wanted, say func(string)) (free []hosts.Host, keep []string, err error) {
	if w.since.IsZero() {
		w.since, w.id = time.Now(), rand.Text()
	}
	ctx, cancel := context.WithDeadlineCause(ctx, w.since.Add(w.timeout), errWaitTimeout)
	defer cancel()
	throttle, heard, status := statusThrottle{}, time.Now(), "waits for its turn"
	for again := w.outrun.Swap(false); ; again = true {
		if again {
			pause := time.NewTimer(pollInterval(len(w.tracker.currentClient().Hosts())) + mathrand.N(pollJitter))
			select {
			case <-pause.C:
			case <-ctx.Done():
			}
			pause.Stop()
		}
		var turn queue.Turn
		if ctx.Err() == nil {
			turn, free, keep, err = w.poll(ctx, want)
		}
		switch {
		case errors.Is(context.Cause(ctx), errWaitTimeout):
			return nil, nil, &launcher.Refusal{Status: control.StatusTemporary, Text: queue.Late(w.timeout, status)}
		case ctx.Err() != nil:
			return nil, nil, context.Cause(ctx)
		case errors.Is(err, cluster.ErrStopped):
			return nil, nil, &launcher.Refusal{Status: 128 + int(syscall.SIGTERM), Text: err.Error()}
		case err != nil && time.Since(heard) > unreachableTimeout:
			return nil, nil, err
		case err != nil:
			continue
		case turn.Now:
			return free, keep, nil
		}
		heard, status = time.Now(), turn.String()
		if throttle.allow(status, heard) {
			say(status)
		}
	}
}

// poll renews the job's queue entry and then reads the queue from all hosts. It returns the job's position, the
// slots that the job may use, and the names of the hosts that could run its coordinator.
func (w *waiter) poll(ctx context.Context, want launcher.Wanted) (turn queue.Turn, free []hosts.Host, keep []string, err error) {
	if _, err = w.tracker.refresh(ctx); err != nil {
		return turn, nil, nil, err
	}
	client := w.tracker.currentClient()
	own := queue.Ticket{ID: w.id, User: cli.JobOwner(), Job: want.Job, Slots: want.Slots, On: w.tracker.labels, Spread: w.spread, Waited: time.Since(w.since)}
	if w.entry != nil {
		if err = w.entry.Renew(own); errors.Is(err, cluster.ErrStopped) {
			return turn, nil, nil, err
		}
	}
	if w.entry == nil || err != nil {
		w.Leave()
		if w.entry, err = client.Enqueue(ctx, own); errors.Is(err, cluster.ErrUsage) {
			err = nil // older agents have no queue, so wait without an entry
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
			slots += openSlots(open, h.Name)
		}
		if slots > 0 {
			free = append(free, hosts.Host{Name: h.Name, Slots: slots})
		}
	}
	return turn, free, keep, err
}

// Outrun reports whether the job's last attempt to start failed because slots that had seemed free were gone:
// another job took them first, or their host was lost.
func (w *waiter) Outrun() bool { return w.outrun.Load() }

// recordStartFailure is called when a host fails to start a job agent. If the host lacked slots or was unreachable, it
// makes Outrun return true.
func (w *waiter) recordStartFailure(err error) {
	if errors.Is(err, cluster.ErrSlots) || errors.Is(err, cluster.ErrLost) || errors.Is(err, cluster.ErrNobody) {
		w.outrun.Store(true)
	}
}

// Leave removes the job from the queue.
func (w *waiter) Leave() {
	w.entry.Leave()
	w.entry = nil
}

func openSlots(open []queue.Host, name string) int {
	if i := slices.IndexFunc(open, func(h queue.Host) bool { return h.Name == name }); i >= 0 {
		return open[i].Free
	}
	return 0
}

// pollInterval returns the time between queue polls. It grows with the cluster, because a poll connects to every
// host.
func pollInterval(hosts int) time.Duration {
	return min(max(time.Duration(hosts)*pollPerHost, minPoll), maxPoll)
}

// A statusThrottle suppresses messages that are unchanged or too frequent.
type statusThrottle struct {
	last string
	at   time.Time
}

func (t *statusThrottle) allow(text string, now time.Time) bool {
	if text == t.last || !t.at.IsZero() && now.Sub(t.at) < statusInterval {
		return false
	}
	t.last, t.at = text, now
	return true
}
