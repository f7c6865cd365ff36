// Package seat lets tests outside package worker run ranks as goroutines. It passes a rank's job to worker.Run in a
// context instead of in environment variables.
package seat

import (
	"context"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A Job is a rank's connection to the rest of its job. It talks to the launcher's control plane or, without a
// launcher, to the rendezvous on rank 0. A process that runs alone uses a local implementation.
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

// A Seat holds everything that an in-process rank needs to join an elastic job.
type Seat struct {
	Name   string // unique name of the job
	Job    Job
	Fabric transport.Fabric
	Self   rendezvous.Member
	Saves  control.Checkpointing
	Guards control.Guards
	// CUDADriver is the path of a driver library. If it is set, the rank requires a GPU.
	CUDADriver string
}

type key struct{}

// With returns a copy of ctx that carries s.
func With(ctx context.Context, s Seat) context.Context { return context.WithValue(ctx, key{}, s) }

// Of returns the Seat that ctx carries, if any.
func Of(ctx context.Context) (Seat, bool) {
	s, ok := ctx.Value(key{}).(Seat)
	return s, ok
}
