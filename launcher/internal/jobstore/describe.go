package jobstore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// String describes what happened to a job that lost its coordinators, and what it is waiting for. The text is meant
// to follow "job NAME".
func (a Assessment) String() string {
	if a.State == Running {
		return fmt.Sprintf("was interrupted at step %d and is resuming", a.Steps)
	}
	text := fmt.Sprintf("was interrupted at step %d and ", a.Steps)
	if a.Checkpoints && a.StoppedBy == "" && a.Verdict == nil {
		text += "will resume"
	} else {
		text += "will be finalized"
	}
	switch {
	case a.State == Unknown:
		return text + " when more of its hosts are back; missing: " + strings.Join(a.Missing, ", ")
	case a.Checkpoints:
		return text + " when the cluster has enough free slots"
	}
	return text + " shortly"
}

// Story returns the job's event log, followed by an end event that reports the outcome v.
func (r Record) Story(v job.Verdict) []control.Event {
	return r.endedWith(v.Status, cmp.Or(v.Line(), "every rank exited with status 0"))
}

// StorySoFar returns the event log of a detached job that lost its coordinator replicas. It appends an end event
// that describes what the job needs in order to resume.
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
		events = append(events, control.Event{
			T: end.T, Job: r.Job, Event: control.EventInterrupted, Step: r.Steps, Rank: -1,
			Detail: "the job lost all its coordinator replicas",
		})
	}
	return append(events, end)
}
