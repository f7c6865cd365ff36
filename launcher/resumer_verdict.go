package launcher

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

const (
	resumeWithin = 30 * 24 * time.Hour // a job is abandoned if it can't resume within this time
	maxFruitless = 5                   // limit on consecutive resumes without a new checkpoint, in case the job crashes its hosts
)

// ending decides what happens to a detached job that has lost all coordinator replicas. It returns the verdict to
// end the job with, or nil if the job should resume.
func ending(a jobstore.Assessment, now time.Time) *job.Verdict {
	status, kind, why := control.StatusNoHost, control.KindHost, "was interrupted when its hosts went down, and "
	switch {
	case a.Verdict != nil:
		return a.Verdict
	case a.StoppedBy != "":
		status, kind, why = 128+int(syscall.SIGTERM), control.KindStopped, "was stopped by gorun stop ("+a.StoppedBy+")"
		if a.Saved != "" {
			status = control.StatusTemporary
		}
	case !a.Checkpoints:
		why += "has no --checkpoint to resume from"
	case a.State == jobstore.Lost:
		why += "most of them have lost its record"
	case a.Fruitless >= maxFruitless:
		why += fmt.Sprintf("has resumed %d times without saving a newer checkpoint", a.Fruitless)
	case now.Sub(a.Written) >= resumeWithin:
		why += fmt.Sprintf("could not resume within %d days", resumeWithin/(24*time.Hour))
	default:
		return nil
	}
	v := &job.Verdict{
		Job: a.Job, Status: status, Cause: &job.Cause{Rank: -1, Host: coordinatorsName, Kind: kind, Detail: why, Step: a.Steps},
		Steps: a.Steps, Saved: a.Saved, Run: a.Run, Started: float64(a.Started.UnixMicro()) / 1e6, Seconds: max(a.Written.Sub(a.Started).Seconds(), 0),
		Resized: a.Ranks,
	}
	for _, e := range a.Events {
		v.Generations = max(v.Generations, e.Generation)
	}
	return v
}

// conclude marks a job as permanently ended in this host's job store. It first publishes the verdict v, unless v is
// nil.
func (r *Resumer) conclude(record jobstore.Record, v *job.Verdict) {
	held, err := r.store().Hold(record.ID, math.MaxInt)
	if err != nil {
		return // a coordinator replica holds it, or it is gone
	}
	if v != nil {
		r.publish(record, *v)
	}
	if err := held.End(); err != nil {
		r.Log(fmt.Sprintf("job %s: %v", record.Job, err))
	}
}

// publish writes a job's verdict to the log, to the history for gorun explain, and to the --verdict file.
func (r *Resumer) publish(record jobstore.Record, v job.Verdict) {
	stored, _, err := r.stored(record.ID)
	spec := stored.Spec
	if err == nil {
		spec.Options.maskSecrets() // an older gorun may have stored the job
		v.Resume = spec.Options.resumeAfter(v)
		// Keep an existing file if the coordinator wrote it, or if it belongs to a later job.
		if was, ok := readVerdict(spec.Options.Verdict); spec.Options.Verdict != "" && (!ok || was.Job != v.Job && was.Started < v.Started) {
			err = journal.WriteVerdict(v, spec.Options.Verdict)
		}
	}
	if !v.OK {
		r.Log(v.Line())
	}
	for _, err := range []error{err, journal.KeepPast(r.State, record.Story(v))} {
		if err != nil {
			r.Log(fmt.Sprintf("job %s: %v", record.Job, err))
		}
	}
}

func readVerdict(path string) (v job.Verdict, ok bool) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return v, false
	}
	text, err := os.ReadFile(path)
	return v, err == nil && json.Unmarshal(text, &v) == nil
}

// withdrawVerdict removes the verdict that a job wrote when its hosts shut down, because the job is running again.
func withdrawVerdict(path, name string) {
	if was, ok := readVerdict(path); ok && was.Job == name {
		_ = os.Remove(path) // another replica may have removed it already
	}
}
