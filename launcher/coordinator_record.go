package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

const (
	storeLook     = time.Second      // interval between checks for a changed record
	storeProgress = 3 * time.Second  // interval between writes if only steps and events have changed
	storeAgain    = 30 * time.Second // delay before retrying a store that failed
	// departureEchoes is a safety margin. A job's failure is attributed to a host shutdown if it follows the
	// shutdown by less than the grace period, plus the elastic timeout, plus this margin.
	departureEchoes = time.Minute
)

// storedJob is a coordinator replica's handle on the job's record in its host's job store. The record lets a
// detached job resume after all of its replicas are lost.
type storedJob struct {
	store jobstore.Store
	key   []byte // encrypts the spec

	mu      sync.Mutex
	held    *jobstore.Held  // nil until the lock is acquired
	closed  bool            // no further writes are allowed
	essence jobstore.Record // the last written record, without its fast-changing fields
	written time.Time
	failed  time.Time // time of the last failed write
}

// intents holds the stop, shutdown and resize requests seen in a detached job's replicated log. They determine
// whether and at what size the job resumes after an interruption. The engine's mu guards it.
type intents struct {
	stoppedBy string    // who requested a stop
	departed  time.Time // when a host was last about to shut down
	ranks     int       // number of ranks requested by gorun resize; 0 if none
}

// note remembers the stop, shutdown or resize request in the replicated log record r, if r has one. A resize counts
// only if the job's state machine acted on it, which the parameter "decided" reports.
func (i *intents) note(r job.Record, decided bool) {
	switch {
	case r.Signal != nil:
		i.stoppedBy = cmp.Or(i.stoppedBy, r.Signal.By, "a signal")
	case r.Drain != nil && (r.Drain.Leaves || r.Drain.Last):
		i.departed = r.At
	case r.Resize != nil && decided:
		i.ranks = r.Resize.Ranks
	}
}

// suspends reports whether a job has ended only because hosts shut down, so that it should resume when they return.
func (i intents) suspends(o *Options, v job.Verdict, ended time.Time) bool {
	if o.Checkpoint.Dir == "" || v.OK || i.stoppedBy != "" || i.departed.IsZero() {
		return false
	}
	switch v.Cause.Kind {
	case control.KindStopped:
		return true
	case control.KindHost, control.KindLost, control.KindTimeout, control.KindCheckpoint:
		return ended.Sub(i.departed) < o.Grace+o.ElasticTimeout+departureEchoes
	}
	return false
}

// claim locks the job's entry in this host's job store and writes the first record. It runs on each of the job's
// initial replicas.
//
// It returns an error only for a job that is resuming, in two cases: another attempt to resume has taken the entry,
// or the write fails on a host that was a Raft voter. Any other failure is left for the next write to log.
func (s *storedJob) claim(spec *coordinatorSpec, host string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := spec.Record
	r.Member = slices.ContainsFunc(spec.Keepers[:spec.First], func(o coordinatorAddr) bool { return o.Host == host })
	err := s.write(spec, r, r.Attempt-1)
	if r.Attempt > 0 && err != nil && (errors.Is(err, jobstore.ErrTaken) || slices.Contains(r.Voters, host)) {
		return fmt.Errorf("record of job %s on host %s: %w", r.Job, host, err)
	}
	return nil
}

// write saves the job's record r in the host's on-disk job store. The first call also locks the job's entry and
// stores its description, spec. Attempts to resume a job are numbered, and that first call fails if the stored
// record's attempt number is greater than newest. write is called with mu held.
func (s *storedJob) write(spec *coordinatorSpec, r jobstore.Record, newest int) error {
	if s.held == nil {
		held, err := s.store.Hold(r.ID, newest)
		if err != nil {
			return err
		}
		sealed, files, err := sealSpec(spec, s.key)
		if err == nil {
			err = held.Keep(sealed, files)
		}
		if err != nil {
			held.Release()
			return err
		}
		s.held = held
	}
	return s.held.Write(r)
}

// close stops further writes to the job store. If this replica holds the lock on the job's record, close passes the
// lock to the callback, which must release it.
func (s *storedJob) close(last func(*jobstore.Held)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held != nil && !s.closed {
		last(s.held)
	}
	s.closed = true
}

// current returns the job's up-to-date record for the host's job store, and the job description to store with it.
func (k *coordinator) current() (r jobstore.Record, spec coordinatorSpec) {
	log := k.group.Load().Position()
	k.mu.Lock()
	defer k.mu.Unlock()
	r = k.spec.Record
	r.Member, r.Orphaned = k.hasState.Load(), k.orphaned.Load()
	r.StoppedBy, r.Ranks = k.intents.stoppedBy, cmp.Or(k.intents.ranks, r.Ranks)
	if k.job == nil {
		if k.isOver() && !k.suspended {
			r.Verdict = new(k.verdict())
		}
		return r, k.spec
	}
	if len(log.Voters) > 0 {
		r.Term, r.Index, r.Voters, r.Next = log.Term, log.Index, nil, nil
		for _, name := range log.Voters {
			r.Voters = append(r.Voters, hostOfReplica(name))
		}
		r.Voters = slices.Compact(slices.Sorted(slices.Values(r.Voters)))
	}
	v := k.job.Verdict(k.time())
	r.Begun, r.Hosts, r.Steps = true, slices.Clone(k.job.Sites), cmp.Or(v.Steps, r.Steps)
	r.Fruitless++
	if r.Attempt == 0 || v.Saved != "" && v.Saved != r.Saved {
		r.Fruitless = 0
	}
	r.Saved, r.Run = cmp.Or(v.Saved, r.Saved), cmp.Or(v.Run, r.Run)
	events := k.eventLog.Whole(job.Verdict{OK: true}, k.at)
	r.Events = journal.Shorten(slices.DeleteFunc(events, func(e control.Event) bool { return e.Event == control.EventEnd }), sharedEvents)
	if k.isOver() && !k.suspended {
		r.Verdict = new(k.verdict())
	}
	return r, k.spec
}

// persist writes the job's record to the host's job store if it has changed. If only the step count and the events
// have changed, writes are rate-limited. Passing true bypasses the rate limit.
func (k *coordinator) persist(all bool) {
	s := k.stored
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.held == nil && time.Since(s.failed) < storeAgain {
		return
	}
	r, spec := k.current()
	essence := r
	essence.Term, essence.Index, essence.Steps, essence.Events = 0, 0, 0, nil
	if !all && reflect.DeepEqual(essence, s.essence) && time.Since(s.written) < storeProgress {
		return
	}
	err := s.write(&spec, r, r.Attempt)
	if err == nil {
		s.essence, s.written = essence, time.Now()
		return
	}
	if s.failed.IsZero() && r.Checkpoints && !errors.Is(err, jobstore.ErrTaken) {
		k.l.out.Warn(fmt.Sprintf("host %s can't store the job, which may not resume after a power cycle: %v", hostOfReplica(k.self), err))
	}
	s.failed = time.Now()
}

// keepStored keeps the job's record in the host's job store up to date until ctx is done.
func (k *coordinator) keepStored(ctx context.Context) {
	tick := time.NewTicker(storeLook)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-k.intended:
		case <-ctx.Done():
			return
		}
		k.persist(false)
	}
}

// leaveRecord writes the job's record to the host's job store a last time as this replica exits. It removes the
// record if the job never began, or if this replica is a standby that the job never needed.
func (k *coordinator) leaveRecord() {
	k.persist(true)
	k.mu.Lock()
	needless := k.job == nil && !k.spec.Record.Begun && k.spec.First > 0 || k.spare.Load()
	k.mu.Unlock()
	if needless {
		k.stored.close((*jobstore.Held).Remove)
	}
}

// endRecord marks the job as permanently ended in the host's job store, so that it is never resumed.
func (k *coordinator) endRecord() {
	k.stored.close(func(h *jobstore.Held) {
		if err := h.End(); err != nil {
			k.l.out.Warn(fmt.Sprintf("host %s: %v", hostOfReplica(k.self), err))
		}
	})
}

// recall adds the events of a resumed job's earlier attempts to the start of the event log, followed by an event
// for the interruption. The earlier events are not sent to dashboards and notifiers again. It is called with mu
// held.
func (k *coordinator) recall(at time.Time) {
	r := k.spec.Record
	if r.Attempt == 0 {
		return
	}
	also := k.eventLog.Also
	k.eventLog.Also = nil
	for _, e := range r.Events {
		k.eventLog.Add(e)
	}
	k.eventLog.Also = also
	line := fmt.Sprintf("the job was interrupted at step %d when its hosts went down, and is restarting", r.Steps)
	k.l.out.Note(line)
	k.eventLog.Add(control.Event{T: float64(at.UnixMicro()) / 1e6, Job: r.Job, Event: control.EventInterrupted, Step: r.Steps, Rank: -1, Detail: line})
}
