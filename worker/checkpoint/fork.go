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

// forkSuffix is appended to a run's name to name its fork, when the forking job's own ID can't be used because the
// run is already named after that job.
const forkSuffix = "x"

// Resume declares that this archive's job continues from f, which Latest or Stream returned. Other jobs will not
// remove that checkpoint until this job publishes its own or calls Close. run is the job's Meta.Run. Resume reports
// whether another running job is known to continue the same history.
func (a *Archive) Resume(ctx context.Context, f Found, run string) (contested bool) {
	a.mu.Lock()
	a.resumed = f.lastOrder
	a.mu.Unlock()
	own := claim{holder: run, writer: f.Meta.Run, step: f.Meta.Step, file: f.file}
	contested = a.store.locked(objectName(own.step, own.file))
	a.store.claim(ctx, own)
	return contested
}

// Lineage returns the ID of the run that the checkpoint last published through this archive belongs to, or "" if
// there is none. It differs from that checkpoint's Meta.Lineage if the job has forked, because another job
// continued the same run concurrently.
func (a *Archive) Lineage() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lineage
}

// lineageFor returns the ID of the run that a job's next checkpoint belongs to. That is a new, forked run if
// another job has published to the same run in the meantime. resumed is the latest order timestamp (see
// manifest.order) in the archive when the job resumed, or the zero time if that is not known.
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

// precedes reports whether another job's checkpoint of the same run is part of the history of the job with the
// given Meta.Run, as opposed to having been published concurrently.
func (m manifest) precedes(run string, resumed time.Time) bool {
	if strings.HasPrefix(m.lineage(), run) {
		return false // the job began that run
	}
	return resumed.IsZero() || !m.order().After(resumed)
}
