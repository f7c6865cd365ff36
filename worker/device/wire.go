package device

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
)

// wire holds gradients in the compressed type in which they are sent to other ranks. The device compresses the
// gradients and converts the sums back to float32, so that host-device transfers are no larger than the network's:
//
//	host               wire ─ all-reduce ─ wire
//	                    ▲                   │
//	device   mirror ─ wire                 wire ─ mirror
type wire struct {
	host kernels.Vector // its Type is 0 without compression
	at   cuda.Pointer
}

// Scale sets the factor by which later runs multiply gradients before compressing them.
func (g *GPU) Scale(by float32) { g.factor = by }

// Pack repeats the compression of the gradients in the GPU mirror of x, with a new scale factor. It downloads the
// result to the buffer for compressed gradients that was passed to Share, and waits for the download.
func (g *GPU) Pack(x []float32, by float32) error {
	return g.withWire(x, func(w *mirror) error {
		if err := g.pack(w, by); err != nil {
			return err
		}
		if err := g.compute.Download(w.wire.host.Bytes, w.wire.at); err != nil {
			return err
		}
		return g.compute.Synchronize()
	})
}

// Unpack uploads the compressed gradients in the wire buffer that was passed to Share with x. It decompresses them
// into the GPU mirror of x, scaled by the given factor. Work that is enqueued later sees the result. The caller
// must not modify the wire buffer until the upload has finished.
func (g *GPU) Unpack(x []float32, by float32) error {
	return g.withWire(x, func(w *mirror) error {
		if err := g.upload(w.wire.at, w.wire.host.Bytes); err != nil {
			return err
		}
		return cuda.Convert(g.compute, w.at, kernels.Float32, w.wire.at, w.wire.host.Type, by, len(x))
	})
}

// withWire makes the CUDA context current and calls do with the resident GPU buffer (mirror) of the host array x.
// It fails unless x was passed to Share with a buffer for compressed gradients.
func (g *GPU) withWire(x []float32, do func(w *mirror) error) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	w := g.mirrors.find(x)
	if w == nil || w.wire.host.Type == 0 || w.bytes != 4*len(x) {
		return fmt.Errorf("an array of %d elements has no compression buffer", len(x))
	}
	return g.wrap(do(w))
}

// pack enqueues a kernel that scales a mirror's gradients by the given factor and compresses them into its wire
// buffer. It must not be captured in a CUDA graph, which would fix the factor.
func (g *GPU) pack(w *mirror, by float32) error {
	return cuda.Convert(g.compute, w.wire.at, w.wire.host.Type, w.at, kernels.Float32, by, w.bytes/4)
}
