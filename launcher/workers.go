package launcher

import (
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/job"
)

// workerEvents makes events of what workers say, and hands them to tell: a control.Handler.
type workerEvents struct{ tell func(job.Event) error }

// Registered tells that a candidate is ready.
func (v workerEvents) Registered(m rendezvous.Member) error { return v.tell(job.Registered{Member: m}) }

// Reported tells of a step that one rank has completed.
func (v workerEvents) Reported(r control.Report) { _ = v.tell(job.Reported{Report: r}) } // it may be lost

// Pulsed tells that a rank lives.
func (v workerEvents) Pulsed(p control.Pulse) { _ = v.tell(job.Pulsed{Pulse: p}) } // it may be lost

// Failed tells why a rank gives up.
func (v workerEvents) Failed(f control.Failure) error { return v.tell(job.Failed{Failure: f}) }

// Finished tells that a rank's training function has returned.
func (v workerEvents) Finished(f control.Finish) error { return v.tell(job.Finished{Finish: f}) }

// Saved tells of a durable checkpoint.
func (v workerEvents) Saved(c control.Saved) error { return v.tell(job.Saved{Saved: c}) }

// Stranded tells of a rank that lives and has lost its connections.
func (v workerEvents) Stranded(c control.Stranded) error { return v.tell(job.Stranded{Stranded: c}) }

// Current is told by who knows all that was decided: of several keepers, one whose word the
// others take in.
func (v workerEvents) Current() error { return v.tell(job.Tick{}) }

// Said tells what a worker wants people to read.
func (v workerEvents) Said(member, line string) error {
	return v.tell(job.Said{Member: member, Line: line})
}

// keptEvents is workerEvents for one of several engines: a control.Recorder.
type keptEvents struct {
	workerEvents
	e *engine
}

// Recorded tells ranks which reports another keeper may still need.
func (v keptEvents) Recorded() (written control.Receipt, ready bool) {
	v.e.mu.Lock()
	defer v.e.mu.Unlock()
	if v.e.job == nil || v.e.stale {
		return written, false
	}
	return v.e.views.Receipt(v.e.metrics.Receipt()), true
}
