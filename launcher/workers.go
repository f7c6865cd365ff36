package launcher

import (
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/job"
)

// workerEvents is a control.Handler that converts workers' messages to events and passes them to post.
type workerEvents struct{ post func(job.Event) error }

// Registered is called when a worker process is ready to join the job.
func (v workerEvents) Registered(m rendezvous.Member) error { return v.post(job.Registered{Member: m}) }

// Reported is called when a rank has completed a step.
func (v workerEvents) Reported(r control.Report) { _ = v.post(job.Reported{Report: r}) } // best effort

// Pulsed is called for each heartbeat.
func (v workerEvents) Pulsed(p control.Pulse) { _ = v.post(job.Pulsed{Pulse: p}) } // best effort

// Failed is called when a rank reports its own failure.
func (v workerEvents) Failed(f control.Failure) error { return v.post(job.Failed{Failure: f}) }

// Finished is called when a rank's training function has returned.
func (v workerEvents) Finished(f control.Finish) error { return v.post(job.Finished{Finish: f}) }

// Saved is called when a checkpoint is durable.
func (v workerEvents) Saved(c control.Saved) error { return v.post(job.Saved{Saved: c}) }

// Stranded is called when a live rank has lost its connections to its peers.
func (v workerEvents) Stranded(c control.Stranded) error { return v.post(job.Stranded{Stranded: c}) }

// Current returns nil if this process's copy of the job's state is up to date. A coordinator replica proves that by
// committing a job.Tick event through Raft.
func (v workerEvents) Current() error { return v.post(job.Tick{}) }

// Said is called with a line that a worker wants logged for the user.
func (v workerEvents) Said(member, line string) error {
	return v.post(job.Said{Member: member, Line: line})
}

// replicatedEvents is the message handler of an engine in a coordinator replica. It adds the Recorded method to
// workerEvents, so that it implements control.Recorder.
type replicatedEvents struct {
	workerEvents
	e *engine
}

// Recorded returns an acknowledgment of the step reports that have been written to the metrics file and to the
// views, such as TensorBoard. Ranks keep all later reports, in case another coordinator replica needs them. The
// ready result is false until the job has begun and this replica's state is up to date.
func (v replicatedEvents) Recorded() (written control.Receipt, ready bool) {
	v.e.mu.Lock()
	defer v.e.mu.Unlock()
	if v.e.job == nil || v.e.stale {
		return written, false
	}
	return v.e.views.Receipt(v.e.metrics.Receipt()), true
}
