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

// vacated waits until the job's slots are free: who hears that it has ended may start the next.
func (k *keeper) vacated() {
	if k.l.Reach.Vacated == nil {
		return
	}
	on := k.spec.Names
	k.mu.Lock()
	if k.job != nil {
		on = slices.Clone(k.job.Sites) // others have joined
	}
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), vacatedWithin)
	defer cancel()
	k.l.Reach.Vacated(ctx, k.l.job, on)
}

// conclude tells how the job has ended, and writes the verdict if this keeper leads.
func (k *keeper) conclude() {
	k.persist(true) // a power failure from here on must not resume a job that has ended
	suspended := k.isSuspended()
	if suspended {
		k.l.out.Note("the job resumes by itself when its hosts are back, unless gorun stop ends it first")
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
	for _, line := range k.folders.warnings() {
		k.l.out.Warn(line)
	}
	v.Resume = k.l.resumeAfter(v)
	v.Flight = k.l.flown()
	forgetFlights(k.l.State)
	if k.server.EventLog.Ending() == nil && !suspended { // else it is told again, by another that leads
		if err := journal.KeepPast(k.l.State, k.server.EventLog.Whole(v, at)); err != nil {
			k.l.out.Warn(fmt.Sprintf("%v: gorun explain won't know this job on host %s for long", err, hostOfKeeper(k.self)))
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
	_ = k.record(job.Record{At: at, Told: true}) // if this keeper leads; else the next one writes it again
}

func (k *keeper) isSuspended() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.suspended
}

func (k *keeper) isTold() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.told
}

// verdict is how the job has ended. It is called with mu held.
func (k *keeper) verdict() job.Verdict {
	if k.job == nil {
		return job.Verdict{Job: k.l.job, Status: control.StatusTemporary, Cause: &job.Cause{Rank: -1, Host: keepersName, Kind: control.KindStopped, Detail: "was ended before it began"}}
	}
	return k.folders.correct(k.job.Verdict(k.ended), k.job.FirstHost(), "", "")
}

// write has this keeper, and no other, write the metrics and show the views, or leaves it to another.
func (k *keeper) write(lead bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.views.Lead(lead && !k.told)
	if k.l.Metrics == "" {
		return
	}
	k.metrics.Yield()
	if lead && !k.told { // the file may be another job's by now
		begins := k.seq == 0 && !k.l.Checkpoint.Resume
		k.metrics.Take(k.l.Metrics, begins)
	}
}

// tellShown has the other keepers know how far the views are, if this one leads.
func (k *keeper) tellShown() {
	k.mu.Lock()
	marks := k.views.Marks()
	known := k.told || maps.Equal(marks, k.marks)
	k.mu.Unlock()
	if !known {
		_ = k.record(job.Record{At: k.now(), Shown: marks}) // else the next leader shows more again
	}
}

// propose has all keepers know of an event, this one if it leads.
func (k *keeper) propose(e job.Event) error { return k.record(job.RecordOf(e, k.now())) }

func (k *keeper) record(r job.Record) error {
	if !k.leads.Load() {
		return control.ErrElsewhere
	}
	ctx, cancel := context.WithTimeout(context.Background(), proposeWithin)
	defer cancel()
	if _, err := k.group.Load().Propose(ctx, r.Encode()); err != nil {
		return control.ErrElsewhere // who said it says it again, to who leads then
	}
	return nil
}

// heard takes in what an agent says.
func (k *keeper) heard(n control.AgentNews) error {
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
		k.tellReports() // so that all know at which step that was
	}
	return k.propose(e)
}

// Apply takes in a record, as all keepers do.
func (k *keeper) Apply(_ uint64, entry []byte) any {
	r, err := job.DecodeRecord(entry)
	if err != nil {
		return err // of a keeper that is none of this version's: no letter has told it
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.apply(r)
	return nil
}

// toldEvents is how much of a job's story the hosts keep that had ranks.
const toldEvents = 256

// dismiss has all agents end, after the last step was counted.
func (k *keeper) dismiss() {
	k.ended = k.at
	k.suspended = (k.job != nil || k.spec.Record.Begun) && k.intents.suspends(&k.spec.Options, k.verdict(), k.at)
	if f, ok := k.agent.(*spawner); ok && k.job != nil {
		k.completed(k.reports.Rest())
		v := k.verdict()
		v.Resume = k.l.resumeAfter(v)
		if !k.suspended { // else the keepers' records have the story, which is not over
			f.past = journal.Shorten(k.server.EventLog.Whole(v, k.at), toldEvents)
		}
	}
	for _, host := range k.spec.Names {
		k.agent.dismiss(host)
	}
	k.agent.endAll()
}

func (k *keeper) apply(r job.Record) {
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
	if r.Told { // nothing of the job itself
		k.told = true
		k.history.Add(r, false)
		return
	}
	if r.Agent != nil && r.Agent.Hello != nil && r.Agent.Hello.Keeper {
		k.passes(r.At)
		k.welcome(*r.Agent)
		k.history.Add(r, true)
		return
	}
	if r.Agent != nil && r.Agent.Folder != nil {
		k.folders.note(r.Agent.Host, *r.Agent.Folder)
		k.history.Add(r, false)
		return
	}
	if r.Reported != nil {
		k.forget(*r.Reported)
	}
	k.passes(r.At)
	k.knows.Store(true)
	decided := false
	k.intents.note(r, false) // before the job may end because of it
	switch {
	case k.isOver():
		if r.Agent != nil && r.Agent.Hello != nil { // it was on its way when the others were told to end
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
			run.Started, run.Inherited = r.At, !slices.ContainsFunc(k.spec.Keepers[:k.spec.First], func(o keeperAddr) bool { return o.Host == k.self })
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

// Snapshot is all records so far.
func (k *keeper) Snapshot() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return json.Marshal(k.history)
}

// Restore takes in the records that this keeper has missed.
func (k *keeper) Restore(snapshot []byte) error {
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

// waitsFor is the hosts that have not said hello. It is called with mu held.
func (k *keeper) waitsFor() []string {
	missing := []string{}
	for _, host := range k.spec.Names {
		if _, there := k.hello[host]; !there {
			missing = append(missing, host)
		}
	}
	return missing
}

// missing answers the launcher, which leaves once no host is missing. By then the record says that the job has begun.
func (k *keeper) missing() []string {
	k.mu.Lock()
	missing := k.waitsFor()
	k.mu.Unlock()
	if len(missing) == 0 && k.group.Load() != nil {
		k.persist(false)
	}
	return missing
}
