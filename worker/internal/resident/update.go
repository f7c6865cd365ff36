package resident

import (
	"cmp"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/internal/fused"
)

// A buffer is device memory that grows to the largest tensor that it has held.
type buffer struct {
	at    cuda.Pointer
	bytes int
}

func (b *buffer) reserve(d *cuda.Device, bytes int) error {
	if bytes <= b.bytes {
		return nil
	}
	at, err := d.Alloc(bytes)
	if err != nil {
		return err
	}
	err = d.Free(b.at)
	*b = buffer{at, bytes}
	return err
}

// Apply is like u.Apply32 or u.Apply64, if the weights w are resident. It leaves the moments m and v on the GPU.
// Otherwise it reports false, and the moments are on the host.
func (s *Store) Apply(u fused.Update, w, g, m, v []byte) (applied bool, err error) {
	err = s.do(func() error {
		held := s.weights[spanOf(w)]
		if held == nil {
			return cmp.Or(s.evict(m), s.evict(v))
		}
		if err := s.launchUpdate(&u, held, g, m, v); err != nil {
			return err
		}
		if err := s.download(held.synced, held.at()); err != nil {
			return err
		}
		copy(w, held.synced)
		clear(g)
		applied = true
		return nil
	})
	return applied, err
}

func (s *Store) launchUpdate(u *fused.Update, w *weights, g, m, v []byte) error {
	first, errFirst := s.placeMoment(m)
	second, errSecond := s.placeMoment(v)
	if err := cmp.Or(errFirst, errSecond, s.gradient.reserve(s.device, len(g)), s.uploadIfChanged(w)); err != nil {
		return err
	}
	if err := s.stream.Upload(s.gradient.at, g); err != nil {
		return err
	}
	if w.wide != 0 {
		return cuda.Solver64(s.stream, fused.ForGPU[float64](u), w.narrow, w.wide, s.gradient.at, first, second, len(w.mirror))
	}
	return cuda.Solver32(s.stream, fused.ForGPU[float32](u), w.narrow, s.gradient.at, first, second, len(w.mirror))
}
