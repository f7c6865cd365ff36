// Package rankgpu lets a training loop that has no worker.Model open the GPU that --device assigns to its rank.
package rankgpu

import (
	"context"

	"github.com/gorun-ml/gorun/worker/device"
)

// Access describes a rank's GPU.
type Access struct {
	Required bool // --device cuda
	// Open opens the GPU. It returns nil if the rank computes on the CPU.
	Open func() (*device.GPU, error)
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
	return Access{Open: func() (*device.GPU, error) { return nil, nil }}
}
