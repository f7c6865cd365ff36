package job

import (
	"cmp"
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Count updates the job's step count, epoch count and latest metric values from a rank's step report.
func (j *Job) Count(r control.Report) {
	if c := j.members[r.Member]; c != nil {
		c.step = max(c.step, r.Step)
	}
	j.steps = max(j.steps, r.Step)
	j.epochs = max(j.epochs, r.Epoch)
	j.values = control.Merged(j.values, r.Values)
	if r.Values != nil {
		j.leftOut = slices.DeleteFunc(j.leftOut, r.Values.Has)
	}
	if r.LeftOut != nil {
		j.leftOut = slices.AppendSeq(j.leftOut, maps.Keys(*r.LeftOut))
		slices.Sort(j.leftOut)
		j.leftOut = slices.Compact(j.leftOut)
	}
}

func (j *Job) report(r control.Report) {
	j.Count(r)
	j.repeated.observe(r.Generation, r.Step)
	j.recovering = j.recovering && !j.recovers(r)
	if r.Generation == j.gen.ID && !j.held {
		j.hold()
		j.earlier = nil // all ranks have left the older generations
		j.wake()
	}
}

func (j *Job) failed(f control.Failure, now time.Time) {
	c := j.members[f.Member]
	if c == nil || c.exited || c.released || j.useless(c) {
		return
	}
	if j.phase == restarting && f.Kind == control.KindStopped { // by the job's own SIGTERM
		return
	}
	if f.Kind == control.KindHelp {
		if j.phase == training {
			j.windDown(control.Command{Stop: true, Why: f.Detail}, now) // a signal could end rank 0 before it prints the help
		}
		return
	}
	own := true
	if f.Blame != nil && f.Generation == j.gen.ID && *f.Blame >= 0 && *f.Blame < len(j.gen.Members) {
		c = j.members[j.gen.Members[*f.Blame].ID]
		own = c.member == f.Member
	}
	if own || c.failure == nil {
		c.failure, c.since = &f, now
	}
	if own && j.cause != nil && j.cause.member == c.member && j.cause.Kind == f.Kind {
		j.cause.Detail = verb(f.Kind) + f.Detail // a rank's own report is the most accurate
	}
	if f.Saved != "" && j.saves.path == "" {
		j.saves.path, j.saves.run = f.Saved, f.SavedRun
	}
	if f.Setup != nil {
		c.setup = f.Setup
	}
	if f.Kind == control.KindPaused || f.Kind == control.KindMaxSteps {
		j.finalValues, j.steps = control.Merged(j.finalValues, f.Values), max(j.steps, f.Step)
		if j.phase == training {
			j.stopResumable(Cause{Rank: -1, Host: j.Host, Kind: f.Kind, Detail: f.Detail}, now)
		}
		return
	}
	if deterministic(f) && !j.dispensable(c) { // otherwise it is handled when the process exits
		j.blame(c, now)
	}
}

// uselessFor is the grace period for a process that is still waiting to become a rank when training finishes.
// It is short, because such a process holds no state that is needed.
const uselessFor = time.Second

func (j *Job) finish(f control.Finish, now time.Time) {
	c := j.members[f.Member]
	if c == nil {
		return
	}
	if f.Generation < c.finished {
		return // an older record that arrived late
	}
	c.finished, c.summary, c.since, c.holds = f.Generation, f.Summary, now, true
	j.finalValues, j.bundle = control.Merged(j.finalValues, f.Values), cmp.Or(f.Bundle, j.bundle)
	j.steps = max(j.steps, f.Step)
	c.step = max(c.step, f.Step)
}

// endTraining commits the final generation once all ranks have finished.
func (j *Job) endTraining(now time.Time) {
	if j.phase != training || j.gen.ID == 0 || j.counts() { // a gang ends when its ranks exit
		return
	}
	trained, all := j.finished()
	if !all {
		return
	}
	next := rendezvous.Generation{ID: j.gen.ID + 1, Members: trained.Members, Why: "every rank has finished", Done: true}
	j.do(Commit{j.gen.ID, next})
	j.gen, j.earlier = next, nil
	for _, m := range next.Members {
		j.members[m.ID].done = next.ID
	}
	j.phase = finishing
	j.dropStarts()
	j.finishedAt, j.killAt = now, now.Add(j.exitWithin())
	for _, c := range j.candidates() {
		switch {
		case c.exited || j.ranked(c):
		case c.registered:
			c.killAt = now.Add(j.Grace)
		default: // it has not registered, so it receives no commands
			c.killAt = now.Add(min(j.Grace, uselessFor))
			j.do(Signal{c.member, syscall.SIGTERM})
		}
	}
}

// finished returns the generation whose ranks have all finished training, if any. That is not always the newest
// one. The running ranks switch to a new generation at their next step, so one that was formed during the last step
// never takes effect.
func (j *Job) finished() (g rendezvous.Generation, all bool) {
	for _, g := range append(j.earlier[:len(j.earlier):len(j.earlier)], j.gen) {
		if !slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool {
			c := j.members[m.ID]
			return c == nil || c.finished != g.ID || c.end.Status != 0 // a failed exit means that its work after worker.Run is incomplete
		}) {
			return g, true
		}
	}
	return g, false
}
