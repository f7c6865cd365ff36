package checkpoint

import (
	"cmp"
	"context"
	"strings"
	"time"
)

// Two jobs may continue one run at the same time, as after a double submission. The first job to publish keeps the
// run's name. The second job detects the conflict when it publishes, and forks: its later checkpoints belong to a
// separate run. A run is therefore always a linear history, and each job prunes only its own run.
//
//	run 4bd1   100 ── 110 ── 120 ── 130     job 4bd1, then job 90d2
//	             └─── 105 ── 110            job 07be, now run 07be

// forkSuffix makes the ID of a forked run unique. When two jobs continue the same training run concurrently, one of
// them splits off into a new run, which normally gets that job's ID. If the old run's ID already starts with the
// job's ID, the new run gets the old run's ID plus forkSuffix instead.
const forkSuffix = "x"

// Resume declares that this archive's job continues from the checkpoint f, which Latest or Stream returned. run is
// the job's Meta.Run. Other jobs will not remove that checkpoint until this job publishes its own or calls Close.
// Resume reports whether another running job is known to depend on that checkpoint too, and so continues the same
// history.
func (a *Archive) Resume(ctx context.Context, f Found, run string) (contested bool) {
	a.mu.Lock()
	a.resumed = f.lastOrder
	a.mu.Unlock()
	own := claim{holder: run, writer: f.Meta.Run, step: f.Meta.Step, file: f.file}
	contested = a.store.locked(objectName(own.step, own.file))
	a.store.claim(ctx, own)
	return contested
}

// Lineage returns the run ID under which this archive last published a checkpoint, or "" if it has published none.
// If another job continued the same run concurrently, this job has split off into a new run, and the result differs
// from the Meta.Lineage that was passed to Publish.
func (a *Archive) Lineage() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lineage
}

// lineageFor returns the ID of the run that a job's next checkpoint belongs to. If another job has published to the
// same run in the meantime, the histories have diverged, and the result names a new run. resumed is the timestamp
// (see manifest.order) of the archive's newest checkpoint when the job resumed, or the zero time if that is not
// known.
func lineageFor(m Meta, all []published, resumed time.Time) string {
	lineage, since := cmp.Or(m.Lineage, m.Run), resumed
	var newest manifest // of this job
	for _, p := range all {
		if p.known() && p.manifest.Run == m.Run && p.manifest.order().After(newest.order()) {
			newest = p.manifest
			lineage, since = newest.lineage(), newest.order()
		}
	}
	if since.IsZero() {
		return lineage
	}
	for _, p := range all {
		if !p.known() || p.manifest.Run == m.Run || p.manifest.lineage() != lineage || !p.manifest.order().After(since) {
			continue
		}
		if strings.HasPrefix(lineage, m.Run) {
			return lineage + forkSuffix
		}
		return m.Run
	}
	return lineage
}

// precedes reports whether the checkpoint with manifest m, which another job published in the same training run,
// belongs to the history that this job resumed from, and not to a concurrent job. run is this job's ID (Meta.Run).
// resumed is the timestamp of the archive's newest checkpoint when this job resumed, or zero if that is not known.
func (m manifest) precedes(run string, resumed time.Time) bool {
	if strings.HasPrefix(m.lineage(), run) {
		return false // the job began that run
	}
	return resumed.IsZero() || !m.order().After(resumed)
}
