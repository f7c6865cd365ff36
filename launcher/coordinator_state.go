package launcher

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// vacated waits until the job's slots are free, because a client that sees the job end may start another one
// immediately.
func (k *coordinator) vacated() {
	if k.l.Reach.Vacated == nil {
		return
	}
	on := k.spec.Names
	k.mu.Lock()
	if k.job != nil {
		on = slices.Clone(k.job.Sites) // includes hosts that joined later
	}
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), vacatedWithin)
	defer cancel()
	k.l.Reach.Vacated(ctx, k.l.job, on)
}

// conclude runs on a coordinator replica when the job has ended. It stores the job's result and makes it available
// to clients. If this replica is the leader, it also writes the --verdict file.
func (k *coordinator) conclude() {
	k.persist(true) // a power failure from here on must not resume a job that has ended
	suspended := k.isSuspended()
	if suspended {
		k.l.out.Note("the job resumes automatically when its hosts are back, unless gorun stop ends it first")
	} else {
		defer k.endRecord()
	}
	k.vacated()
	k.mu.Lock()
	v, at := k.verdict(), k.ended
	idle := k.job != nil && k.job.Idle(v)
	k.mu.Unlock()
	if ignored := k.l.ignored(v, idle); ignored != "" {
		k.l.out.Note(ignored)
	}
	for _, line := range k.folders.Warnings() {
		k.l.out.Warn(line)
	}
	v.Resume = k.l.resumeAfter(v)
	v.Flight = k.l.recordedFlights()
	forgetFlights(k.l.State)
	if k.server.EventLog.Ending() == nil && !suspended { // a new leader may call conclude a second time
		if err := journal.KeepPast(k.l.State, k.server.EventLog.Whole(v, at)); err != nil {
			k.l.out.Warn(fmt.Sprintf("%v: gorun explain won't know this job on host %s for long", err, hostOfReplica(k.self)))
		}
	}
	k.l.endViews(k.engine, v, at)
	k.server.Finish(v, at)
	if err := k.metrics.Flush(); err != nil {
		k.l.out.Warn("--metrics: " + err.Error())
	}
	if k.l.Verdict != "" && k.leads.Load() {
		if err := journal.WriteVerdict(v, k.l.Verdict); err != nil {
			k.l.out.Warn(err.Error())
		}
	}
	_ = k.record(job.Record{At: at, Told: true}) // only the leader succeeds; on failure, the next leader writes the verdict again
}

func (k *coordinator) isSuspended() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.suspended
}

func (k *coordinator) isFinalized() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.finalized
}

// verdict returns the record of how the job ended, even if it was stopped before it began. It is called with mu
// held.
func (k *coordinator) verdict() job.Verdict {
	if k.job == nil {
		return job.Verdict{
			Job: k.l.job, Status: control.StatusTemporary,
			Cause: &job.Cause{Rank: -1, Host: coordinatorsName, Kind: control.KindStopped, Detail: "was stopped before it began"},
		}
	}
	return k.folders.CorrectVerdict(k.job.Verdict(k.ended), k.job.FirstHost(), "", "")
}

// write turns this replica's output on or off: writing the metrics file, and updating dashboards and notifiers.
// Only the Raft leader may produce that output. lead is whether this replica is the leader.
func (k *coordinator) write(lead bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.views.Lead(lead && !k.finalized)
	if k.l.Metrics == "" {
		return
	}
	k.metrics.Yield()
	if lead && !k.finalized { // after the end, another job may be using the file
		begins := k.seq == 0 && !k.l.Checkpoint.Resume
		k.metrics.Take(k.l.Metrics, begins)
	}
}

// commitViewMarks replicates how far each view (dashboard or notifier) has been updated, so that a new leader can
// continue from there. It has no effect on a follower.
func (k *coordinator) commitViewMarks() {
	k.mu.Lock()
	marks := k.views.Marks()
	known := k.finalized || maps.Equal(marks, k.marks)
	k.mu.Unlock()
	if !known {
		_ = k.record(job.Record{At: k.now(), Shown: marks}) // on failure, the next leader repeats some output
	}
}

// propose commits an event on all replicas. It fails unless this replica is the leader.
func (k *coordinator) propose(e job.Event) error { return k.record(job.RecordOf(e, k.now())) }

func (k *coordinator) record(r job.Record) error {
	if !k.leads.Load() {
		return control.ErrElsewhere
	}
	ctx, cancel := context.WithTimeout(context.Background(), proposeWithin)
	defer cancel()
	if _, err := k.group.Load().Propose(ctx, r.Encode()); err != nil {
		return control.ErrElsewhere // the client retries with the next leader
	}
	return nil
}

// onAgentNews handles a message from an agent.
func (k *coordinator) onAgentNews(n control.AgentNews) error {
	switch {
	case n.Output != nil:
		k.l.out.Lines(n.Output.Error, n.Output.Rank, n.Output.Raw, n.Output.Shown)
		return nil
	case n.Hello != nil, n.Folder != nil:
		return k.record(job.Record{At: k.now(), Agent: &n})
	}
	e := job.EventOf(n)
	if n.Leaves && k.isLastOn(n.Host) {
		e = k.lastLeaves()
	}
	if e == nil {
		return nil
	}
	if n.Exited != nil {
		k.commitReports() // so that all replicas know the step of the exit
	}
	return k.propose(e)
}

// Apply implements replica.Machine. It applies one committed Raft log entry, an encoded job.Record, to the job. It
// runs on every replica.
func (k *coordinator) Apply(_ uint64, entry []byte) any {
	r, err := job.DecodeRecord(entry)
	if err != nil {
		return err // from another version of gorun, which the version check should have excluded
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.apply(r)
	return nil
}

// sharedEvents is the maximum number of events in the shortened copy of a job's event log that hosts store on disk.
const sharedEvents = 256

// dismiss runs when the job ends. It writes the metrics of the remaining steps, and orders all agents to exit.
func (k *coordinator) dismiss() {
	k.ended = k.at
	k.suspended = (k.job != nil || k.spec.Record.Begun) && k.intents.suspends(&k.spec.Options, k.verdict(), k.at)
	if f, ok := k.agent.(*spawner); ok && k.job != nil {
		k.completed(k.reports.Rest())
		v := k.verdict()
		v.Resume = k.l.resumeAfter(v)
		if !k.suspended { // a suspended job's history stays in the replicas' records
			f.past = journal.Shorten(k.server.EventLog.Whole(v, k.at), sharedEvents)
		}
	}
	for _, host := range k.spec.Names {
		k.agent.dismiss(host)
	}
	k.agent.endAll()
}

func (k *coordinator) apply(r job.Record) {
	if r.At.Before(k.at) {
		r.At = k.at
	}
	k.seq++
	r.Seq = max(r.Seq, k.seq)
	k.seq = r.Seq
	if r.Shown != nil {
		k.marks = r.Shown
		k.views.Shown(r.Shown)
		k.history.Add(r, false)
		return
	}
	if r.Told { // doesn't affect the job's state
		k.finalized = true
		k.history.Add(r, false)
		return
	}
	if r.Agent != nil && r.Agent.Hello != nil && r.Agent.Hello.Keeper {
		k.advance(r.At)
		k.welcome(*r.Agent)
		k.history.Add(r, true)
		return
	}
	if r.Agent != nil && r.Agent.Folder != nil {
		k.folders.Update(r.Agent.Host, *r.Agent.Folder)
		k.history.Add(r, false)
		return
	}
	if r.Reported != nil {
		k.forget(*r.Reported)
	}
	k.advance(r.At)
	k.hasState.Store(true)
	decided := false
	k.intents.note(r, false) // first, because the record may end the job
	switch {
	case k.isOver():
		if r.Agent != nil && r.Agent.Hello != nil { // the agent was still starting when the others were dismissed
			k.agent.dismiss(r.Agent.Host)
		}
	case k.job != nil:
		decided = k.take(r.Event(), r.At)
	case r.Agent != nil && r.Agent.Hello != nil:
		k.hello[r.Agent.Host] = *r.Agent.Hello
		if len(k.waitsFor()) == 0 {
			k.l.out.Note(k.spec.Shown)
			k.recall(r.At)
			k.eventLog.Begin(k.spec.Options.NP, len(k.spec.Names), k.command(), r.At)
			run := k.spec.Run
			run.Started, run.Inherited = r.At, !slices.ContainsFunc(k.spec.Keepers[:k.spec.First], func(o coordinatorAddr) bool { return o.Host == k.self })
			k.views.Begin(run)
			k.begin(job.New(k.l.rules(), r.At), r.At)
			decided = true
		}
	case r.Signal != nil, r.Drain != nil && r.Drain.Last:
		k.end()
	}
	k.history.Add(r, decided)
	if r.Signal != nil || r.Resize != nil {
		k.intents.note(r, decided)
		select {
		case k.intended <- struct{}{}:
		default:
		}
	}
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// Snapshot implements replica.Machine. It returns the job's history of log records as JSON, from which another
// replica can rebuild the state.
func (k *coordinator) Snapshot() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return json.Marshal(k.history)
}

// Restore applies the records in snapshot that this replica has missed.
func (k *coordinator) Restore(snapshot []byte) error {
	var all job.History
	if err := json.Unmarshal(snapshot, &all); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range all {
		if r.Seq > k.seq {
			k.apply(r)
		}
	}
	return nil
}

// waitsFor returns the job's initial hosts whose agents have not registered yet with a hello message. It is called
// with mu held.
func (k *coordinator) waitsFor() []string {
	missing := []string{}
	for _, host := range k.spec.Names {
		if _, there := k.hello[host]; !there {
			missing = append(missing, host)
		}
	}
	return missing
}

// missing returns the hosts whose agents must still register before the detached job can start. The launcher polls
// for this list and exits once it is empty. Before returning an empty list, missing therefore records on disk that
// the job has begun.
func (k *coordinator) missing() []string {
	k.mu.Lock()
	missing := k.waitsFor()
	k.mu.Unlock()
	if len(missing) == 0 && k.group.Load() != nil {
		k.persist(false)
	}
	return missing
}
