// Package seat lets tests outside of worker run ranks as goroutines: a context tells worker.Run which job
// to join, in place of the environment.
package seat

import (
	"context"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Job is a rank's line to the rest of its job: the launcher's control plane, the bare
// rendezvous of rank 0, or nobody.
type Job interface {
	Register(ctx context.Context, m rendezvous.Member) error
	Watch(ctx context.Context, after uint64) (rendezvous.Generation, error)
	Report(r control.Report) error
	Fail(ctx context.Context, f control.Failure) error
	Finish(ctx context.Context, f control.Finish) error
	Saved(ctx context.Context, s control.Saved) error
	Stranded(ctx context.Context, s control.Stranded) error
	Say(ctx context.Context, line string) error
	Commands() <-chan control.Command
	Close() error
}

// Seat is a rank's place in an elastic job.
type Seat struct {
	Name   string // of the job, unlike any other's
	Job    Job
	Fabric transport.Fabric
	Self   rendezvous.Member
	Saves  control.Checkpointing
	Guards control.Guards
}

type key struct{}

// With is ctx for a rank that takes a seat.
func With(ctx context.Context, s Seat) context.Context { return context.WithValue(ctx, key{}, s) }

// Of is the seat that ctx has, if any.
func Of(ctx context.Context) (Seat, bool) {
	s, ok := ctx.Value(key{}).(Seat)
	return s, ok
}
