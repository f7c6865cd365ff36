// Package rankgpu assigns one of a host's GPUs to a rank, and lets a training loop that has no worker.Model use it.
package rankgpu

import (
	"context"

	"github.com/gorun-ml/gorun/worker/device"
)

// Access describes a rank's GPU.
type Access struct {
	Required bool // --device cuda
	// Open opens the GPU. It returns nil if the rank computes on the CPU. Otherwise it calls awaitRank, which must
	// block while the process is a spare.
	Open func(awaitRank func()) (*device.GPU, error)
	// FallBack reports that the loop computes on the CPU although a GPU was requested. It fails with --require-gpu.
	FallBack func(reason string) error
}

// A User is a worker.Foreign whose loop may use Access. It warns the user itself if a required GPU stays unused.
type User interface{ OpensGPU() }

type key struct{}

// With returns a context that holds a.
func With(ctx context.Context, a Access) context.Context { return context.WithValue(ctx, key{}, a) }

// From returns the Access in ctx, or one without a GPU.
func From(ctx context.Context) Access {
	if a, ok := ctx.Value(key{}).(Access); ok {
		return a
	}
	return Access{
		Open:     func(func()) (*device.GPU, error) { return nil, nil },
		FallBack: func(string) error { return nil },
	}
}
