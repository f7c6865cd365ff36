package jobstore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// String says what has happened to a job without keepers and what it waits for, as a clause without a subject.
func (a Assessment) String() string {
	if a.State == Running {
		return fmt.Sprintf("was interrupted at step %d and is resuming", a.Steps)
	}
	text := fmt.Sprintf("was interrupted at step %d and ", a.Steps)
	if a.Checkpoints && a.StoppedBy == "" && a.Verdict == nil {
		text += "resumes"
	} else {
		text += "gets its verdict"
	}
	switch {
	case a.State == Unknown:
		return text + " when more of its hosts are back; missing: " + strings.Join(a.Missing, ", ")
	case a.Checkpoints:
		return text + " when the cluster has enough free slots"
	}
	return text + " in a moment"
}

// Story returns the events of a job that has the verdict v.
func (r Record) Story(v job.Verdict) []control.Event {
	return r.endedWith(v.Status, cmp.Or(v.Line(), "every rank has ended with status 0"))
}

// StorySoFar returns the events of a job without keepers. The last says what it waits for.
func (a Assessment) StorySoFar() []control.Event {
	return a.endedWith(control.StatusTemporary, "job "+a.Job+" "+a.String())
}

func (r Record) endedWith(status int, line string) []control.Event {
	end := control.Event{T: float64(r.Written.UnixMicro()) / 1e6, Job: r.Job, Event: control.EventEnd, Step: r.Steps, Rank: -1, Status: &status, Detail: line}
	if n := len(r.Events); n > 0 {
		end.T = max(end.T, r.Events[n-1].T)
	}
	events := slices.Clone(r.Events)
	if r.Verdict == nil {
		events = append(events, control.Event{T: end.T, Job: r.Job, Event: control.EventInterrupted, Step: r.Steps, Rank: -1, Detail: "the job lost all its keepers"})
	}
	return append(events, end)
}
