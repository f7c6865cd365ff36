// Package view (implementation detail) delivers a run's progress to dashboards, trackers and notifiers without ever
// blocking the job.
//
// A job produces two streams: steps and events. Each view reads them from its own bounded queue, on its own
// goroutine. The subpackages implement the views.
package view

import (
	"context"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// A View presents or exports the progress of a training job, as the dashboard and the TensorBoard writer do. Its
// methods are called from a single goroutine.
type View interface {
	// Show receives the steps and events since the previous call. It owns the batch, but must not modify the data
	// that the steps point to. If Show returns an error, the user sees one warning and the same batch is
	// redelivered later.
	Show(ctx context.Context, b Batch) error
	// Close flushes any buffered data. If no batch had End set, the job continues under another coordinator
	// replica.
	Close(ctx context.Context) error
}

// A Batch is one delivery to a [View]: the job's next training steps and events, each in order. Empty batches are
// delivered periodically, so that views can do time-based work.
type Batch struct {
	Steps   []journal.Metrics
	Events  []control.Event
	Dropped int          // number of earlier steps and events dropped because the queue was full
	End     *job.Verdict // set in the job's final batch
}

// A Run holds the facts about a job that are known before its first step, such as its command, settings and hosts.
type Run struct {
	Job      string    `json:"job"`
	User     string    `json:"user,omitempty"`
	Command  string    `json:"command"` // as typed
	Program  string    `json:"program"`
	Code     string    `json:"code,omitempty"` // the program's commit or digest
	Settings []Setting `json:"settings,omitempty"`
	Ranks    int       `json:"ranks"`
	Hosts    []string  `json:"hosts,omitempty"`
	Started  time.Time `json:"started"`
	Resumed  bool      `json:"resumed,omitempty"` // the job was asked to resume from a checkpoint
	// Inherited reports that another coordinator replica ran the view until now. Its last steps may be redelivered.
	Inherited bool `json:"-"`
}

// A Setting is a program flag, or a gorun flag that affects training.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}
