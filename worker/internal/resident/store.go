// Package resident keeps the weights and solver moments of a gorgonia program on a GPU, while the program continues
// using its tensors in host memory.
//
// The program may read or write its weights at any time, so each update downloads them, and each use checks them for
// changes. It can't see the moments, so those stay on the GPU, as does the snapshot's copy of them:
//
//	          host                            GPU
//	gradient  tensor ──── each update ──────► buffer
//	weights   tensor ◄─── each update ─────── weights ──► compiled graphs
//	                 ──── if changed ───────►
//	moments   tensor ◄─── MoveToHost ──────── live
//	                                           │ Save
//	          snapshot ◄─ DownloadSaved ───── saved
package resident

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Store holds tensors on a GPU, and is the program.Device for the graphs that read them. The zero value has no GPU
// and holds nothing. It is safe for concurrent use, so that a rank can recover while its program computes.
type Store struct {
	mu      sync.Mutex
	gpu     *device.GPU
	device  *cuda.Device
	stream  *cuda.Stream
	address gpuhandle.Resolver
	fatal   func(error)

	weights  map[span]*weights
	byName   map[string]*weights
	moments  map[span]*moment
	saved    map[span]*moment // by the snapshot's memory, which lacks their values
	gradient buffer

	full   bool  // an allocation has failed; from then on, the store holds nothing
	failed error // a GPU error, after which the tensors on the GPU can't be trusted
}

// A span identifies a host array, and keeps it from being collected.
type span struct {
	first *byte
	bytes int
}

func spanOf(x []byte) span {
	if len(x) == 0 {
		return span{}
	}
	return span{&x[0], len(x)}
}

// Use gives the store its GPU, which nothing else may use from then on. A graph that runs out of GPU memory or
// loses the GPU passes its error to fatal before it returns it.
func (s *Store) Use(gpu *device.GPU, fatal func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gpu, s.fatal = gpu, fatal
	s.stream, s.address = gpuhandle.Open(gpu)
	s.device, _, _ = s.stream.Handles()
	s.weights, s.byName, s.moments, s.saved = map[span]*weights{}, map[string]*weights{}, map[span]*moment{}, map[span]*moment{}
}

// do calls f with the lock held and the CUDA context current, if the store has a working GPU. If f runs out of GPU
// memory, it must not have changed any tensor: do then moves all of them to the host, and returns nil.
func (s *Store) do(f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gpu == nil || s.full || s.failed != nil {
		return s.failed
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := s.device.Attach()
	if err == nil {
		err = f()
	}
	if errors.Is(err, cuda.ErrMemory) {
		s.full = true
		err = s.release(false)
	}
	if err != nil {
		s.failed = fmt.Errorf("%v: %w", s.gpu, err)
	}
	return s.failed
}

// Err returns the GPU error that has made the store unusable, if any.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}

// Full reports whether the store has returned all tensors to the host because the GPU has too little memory.
func (s *Store) Full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.full
}

// Trim moves the moments to the host, and frees the weights that were not passed to Keep since the last call.
func (s *Store) Trim() error {
	return s.do(func() error { return s.release(true) })
}

// release frees the store's GPU memory, except that of the recently kept weights if spareKept is set.
func (s *Store) release(spareKept bool) error {
	if err := s.evictMoments(); err != nil {
		return err
	}
	errs := []error{s.device.Free(s.gradient.at)}
	s.gradient = buffer{}
	for name, w := range s.byName {
		if !spareKept || !w.kept {
			errs = append(errs, s.freeWeights(name))
		}
		w.kept = false
	}
	return errors.Join(errs...)
}

// Load implements program.Device.
func (s *Store) Load(p *program.Program) (program.Step, error) {
	s.mu.Lock()
	step, err := s.gpu.Load(p)
	s.mu.Unlock()
	if err != nil {
		return nil, s.reportIfFatal(err)
	}
	return lockedStep{step, s}, nil
}

// reportIfFatal returns err. The caller must not hold the lock.
func (s *Store) reportIfFatal(err error) error {
	if errors.Is(err, cuda.ErrMemory) || device.Gone(err) {
		s.fatal(err)
	}
	return err
}

// lockedStep is a step that has the GPU to itself while it runs, so its hooks must not wait for a user of the store.
type lockedStep struct {
	program.Step
	store *Store
}

func (s lockedStep) Run(d op.Draw, ready func(hook int)) error {
	return s.store.reportIfFatal(s.runLocked(d, ready))
}

func (s lockedStep) runLocked(d op.Draw, ready func(hook int)) error {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	return s.Step.Run(d, ready)
}
