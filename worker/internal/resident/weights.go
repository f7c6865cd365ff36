package resident

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
)

// weights is a tensor that both the GPU and the host hold.
type weights struct {
	host   kernels.Vector // the program's memory
	synced []byte         // pinned memory with the values that the GPU has
	mirror []float32      // stands for narrow in a compiled graph
	narrow cuda.Pointer
	wide   cuda.Pointer // the exact values of float64 weights, or 0
	kept   bool         // since the last Trim
}

// at returns the address of the weights in their own type.
func (w *weights) at() cuda.Pointer { return cmp.Or(w.wide, w.narrow) }

// Keep makes the float32 or float64 weights x resident. They replace earlier weights of that name, which must have the
// same type and size.
func (s *Store) Keep(name string, x kernels.Vector) error {
	return s.do(func() (err error) {
		w := s.byName[name]
		if w == nil {
			w = &weights{host: x}
			s.byName[name] = w
			err = s.allocateWeights(w)
		}
		s.unindex(w)
		w.host, w.kept = x, true
		s.weights[spanOf(x.Bytes)] = w
		return err
	})
}

// unindex removes w from s.weights, unless the program has given its memory to other weights.
func (s *Store) unindex(w *weights) {
	if key := spanOf(w.host.Bytes); s.weights[key] == w {
		delete(s.weights, key)
	}
}

func (s *Store) allocateWeights(w *weights) (err error) {
	mirror := make([]float32, w.host.Len())
	if err := s.gpu.Hold(kernels.Of(mirror).Bytes); err != nil {
		return err
	}
	w.mirror = mirror
	w.narrow, _ = s.address(mirror)
	if w.host.Type == kernels.Float64 {
		if w.wide, err = s.device.Alloc(len(w.host.Bytes)); err != nil {
			return err
		}
	}
	if w.synced, err = s.device.AllocHost(len(w.host.Bytes)); err != nil {
		return err
	}
	return s.upload(w)
}

func (s *Store) freeWeights(name string) error {
	w := s.byName[name]
	delete(s.byName, name)
	s.unindex(w)
	err := errors.Join(s.gpu.Release(kernels.Of(w.mirror).Bytes), s.device.Free(w.wide))
	if w.synced != nil {
		err = errors.Join(err, s.device.FreeHost(w.synced))
	}
	return err
}

// Mirror returns the array to bind to a step in place of the weights x, or nil if they are not resident. Call it
// before each run, because it uploads the program's changes to x.
func (s *Store) Mirror(x kernels.Vector) (mirror []float32, err error) {
	err = s.do(func() error {
		w := s.weights[spanOf(x.Bytes)]
		if w == nil {
			return nil
		}
		if err := s.uploadIfChanged(w); err != nil {
			return err
		}
		mirror = w.mirror
		return nil
	})
	return mirror, err
}

func (s *Store) uploadIfChanged(w *weights) error {
	if bytes.Equal(w.synced, w.host.Bytes) {
		return nil
	}
	return s.upload(w)
}

func (s *Store) upload(w *weights) error {
	copy(w.synced, w.host.Bytes)
	err := s.stream.Upload(w.at(), w.synced)
	if err == nil && w.wide != 0 {
		narrow := kernels.Of(w.mirror)
		kernels.Convert(narrow, w.host)
		err = s.stream.Upload(w.narrow, narrow.Bytes)
	}
	return cmp.Or(err, s.stream.Synchronize())
}

// download copies device memory to the host, and waits for it.
func (s *Store) download(to []byte, from cuda.Pointer) error {
	return cmp.Or(s.stream.Download(to, from), s.stream.Synchronize())
}
