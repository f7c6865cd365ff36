package dist

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// gradient returns the memory of the variable's gradient, which is empty if it has none.
func (v *variable) gradient() kernels.Vector {
	if v.bound() {
		if grad, err := v.node.Grad(); err == nil {
			return vector(grad)
		}
	}
	return kernels.Vector{}
}

// hasGradients reports whether there are gradients that no solver has applied.
func (st *state) hasGradients() bool {
	return slices.ContainsFunc(st.variables, func(v *variable) bool {
		return slices.ContainsFunc(v.gradient().Bytes, func(b byte) bool { return b != 0 })
	})
}

// copyGradients returns a copy of each node's gradient, in order of name. A missing gradient is zero.
func (st *state) copyGradients() (copies []worker.Tensor) {
	for _, v := range st.byName {
		if v.node != nil {
			data := kernels.Vector{Type: v.Data.Type, Bytes: allocate(len(v.Data.Bytes))}
			copy(data.Bytes, v.gradient().Bytes)
			copies = append(copies, worker.Tensor{Name: gradientPrefix + v.Name, Shape: v.Shape, Data: data})
		}
	}
	return copies
}

// saveGradients returns a copy of the unapplied gradients for restoreGradients, or nil if there are none.
func (st *state) saveGradients() map[string]worker.Tensor {
	if !st.hasGradients() {
		return nil
	}
	return indexByName(st.copyGradients())
}

// restoreGradients moves the gradients from saved into their nodes, and zeroes those that saved lacks.
func (st *state) restoreGradients(saved map[string]worker.Tensor) {
	for _, v := range st.variables {
		v.restoreGradient(v.gradient(), saved)
	}
}

// restoreGradient moves the variable's gradient from saved into grad, or zeroes grad if saved lacks it.
func (v *variable) restoreGradient(grad kernels.Vector, saved map[string]worker.Tensor) {
	name := gradientPrefix + v.Name
	clear(grad.Bytes[copy(grad.Bytes, saved[name].Data.Bytes):])
	delete(saved, name)
}

// averageGradients returns the mean of the ranks' unapplied gradients. If every rank continues from the mean, the
// next update is the same, and a snapshot can hold them. It is collective.
func (st *state) averageGradients(s session) ([]worker.Tensor, error) {
	copies := st.copyGradients()
	vectors := make([]kernels.Vector, len(copies))
	for i, t := range copies {
		vectors[i] = t.Data
	}
	packed, err := sumPacked(s.comm, vectors, 1/float64(s.Size()), nil)
	unpack(vectors, packed)
	return copies, err
}

func finite(v kernels.Vector) bool {
	if v.Type == kernels.Float32 {
		return kernels.Finite(kernels.As[float32](v))
	}
	return !slices.ContainsFunc(kernels.As[float64](v), func(x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) })
}
