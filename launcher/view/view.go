// Package view shows a run to people and to other programs, and never holds it up.
//
// A job has two streams, steps and events. Each view takes them from a bounded queue of its own, on its own
// goroutine. The packages below this one are the views.
package view

import (
	"context"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// View is one way to show a run. One goroutine calls it.
type View interface {
	// Show takes what has happened since the last call. It owns the batch, but must not change what
	// its steps point to. After an error the user reads one line, and the same batch is shown again later.
	Show(ctx context.Context, b Batch) error
	// Close writes what the view still holds. Without a batch that had an End, another keeper goes on.
	Close(ctx context.Context) error
}

// Batch is a stretch of both streams, each in its order. It may be empty, so that views can act on time.
type Batch struct {
	Steps   []journal.Metrics
	Events  []control.Event
	Dropped int          // steps and events before these for which the queue had no room
	End     *job.Verdict // in the last batch of a job
}

// Run is what is known of a job before its first step.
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
	Resumed  bool      `json:"resumed,omitempty"` // it was asked to go on from a checkpoint
	// Inherited says that another keeper has shown the job so far. Its last steps may come again.
	Inherited bool `json:"-"`
}

// Setting is a flag of the program, or one of gorun's that changes training.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}
