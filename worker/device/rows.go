package device

import (
	"errors"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// rows is the staging buffer for uploading sparse gradients, one at a time. It grows as needed and never shrinks.
type rows struct {
	block
	taken *cuda.Event // signals that the last upload has finished
}

// uploadSparse copies the sparse gradient d to the device, for the work that is enqueued next.
func (g *GPU) uploadSparse(d optim.Gradient) (cuda.Gradient, error) {
	r, n := &g.rows, len(d.Data)
	if n == 0 {
		return cuda.Gradient{}, nil
	}
	if n > r.size {
		if err := errors.Join(g.compute.Synchronize(), r.free(g.device)); err != nil {
			return cuda.Gradient{}, err
		}
		r.add(n + n/2) // leave headroom, so that few later steps have to grow it
		if err := r.alloc(g.device); err != nil {
			return cuda.Gradient{}, err
		}
	}
	if err := r.taken.Synchronize(); err != nil {
		return cuda.Gradient{}, err
	}
	host := r.host(0, n)
	copy(host, d.Data)
	if err := g.compute.Upload(r.at, bytesOf(host)); err != nil {
		return cuda.Gradient{}, err
	}
	return cuda.Gradient{At: r.at, N: n / (1 + d.Width) * d.Width, Width: d.Width}, g.compute.Record(r.taken)
}
