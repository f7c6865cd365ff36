package offload

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
)

// Shards keeps a rank's part of a sharded state on its GPU while that has room. Activations have priority, because
// they can't be offloaded. The zero value holds nothing.
type Shards struct {
	Updater
	placement *gradsync.Placement // nil if the state is on the host
	offloaded func()
}

// Place allocates the state on gpu, with a buffer for a gradient of the given number of elements. If they don't fit,
// now or later, Shards calls offloaded, and the placement holds nothing from then on.
func (s *Shards) Place(gpu *device.GPU, state gradsync.State, largestGradient int, offloaded func()) (*gradsync.Placement, error) {
	*s = Shards{Updater: Updater{gpu: gpu, gradient: make([]float32, max(largestGradient, 1))}, offloaded: offloaded}
	gpuhandle.HooksOf(gpu).MakeRoom = s.makeRoom
	state.Scratch = [][]float32{s.gradient}
	bytes := 4 * len(s.gradient)
	for _, t := range slices.Concat(state.Weights, state.Moments, state.Frozen) {
		bytes += len(t.Data.Bytes)
	}
	err := s.checkRoom(bytes)
	if err == nil {
		s.placement, err = gradsync.NewPlacement(gpu, state)
	}
	if errors.Is(err, cuda.ErrMemory) {
		offloaded()
		return gradsync.NewPlacement(gpu, gradsync.State{})
	}
	return s.placement, err
}

// checkRoom returns cuda.ErrMemory unless an allocation would leave a reserve for the buffers that cuBLAS and the
// driver allocate on first use.
func (s *Shards) checkRoom(bytes int) error {
	free, total, err := gpuhandle.Memory(s.gpu)
	if err == nil && uint64(bytes)+total/16 > free {
		return cuda.ErrMemory
	}
	return err
}

// makeRoom moves the state to the host if the GPU has no room for another allocation.
func (s *Shards) makeRoom(bytes int) error {
	p := s.placement
	if p == nil {
		return nil
	}
	if err := s.checkRoom(bytes); !errors.Is(err, cuda.ErrMemory) {
		return err
	}
	s.placement = nil
	s.offloaded()
	return cmp.Or(p.MoveToHost(), p.Close())
}
