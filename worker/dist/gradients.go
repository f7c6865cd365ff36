package dist

import (
	"bytes"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/inside"
)

// maxGatheredBytes limits the memory in which a snapshot holds every rank's unapplied gradients.
const maxGatheredBytes = 16 << 20

// gradient returns the memory of the variable's gradient, which is empty if it has none.
func (v *variable) gradient() kernels.Vector {
	if v.bound() {
		if grad, err := v.node.Grad(); err == nil {
			return vector(grad)
		}
	}
	return kernels.Vector{}
}

// hasGradient reports whether the variable has a gradient that no solver has applied.
func (v *variable) hasGradient() bool {
	grad := v.gradient().Bytes
	return len(grad) > 0 && (grad[0] != 0 || !bytes.Equal(grad[1:], grad[:len(grad)-1])) // vectorized, unlike a loop
}

func (st *state) hasGradients() bool {
	return slices.ContainsFunc(st.variables, (*variable).hasGradient)
}

// copyGradient returns a copy of the variable's gradient. A missing gradient is zero.
func (v *variable) copyGradient() worker.Tensor {
	data := kernels.Vector{Type: v.Data.Type, Bytes: allocate(len(v.Data.Bytes))}
	copy(data.Bytes, v.gradient().Bytes)
	return worker.Tensor{Name: gradientPrefix + v.Name, Shape: []int{1, data.Len()}, Data: data}
}

// saveGradients returns a copy of the unapplied gradients for restoreGradients.
func (st *state) saveGradients() map[string]worker.Tensor {
	var copies []worker.Tensor
	for _, v := range st.variables {
		if v.hasGradient() {
			copies = append(copies, v.copyGradient())
		}
	}
	return indexByName(copies)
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

// gatherGradients returns the ranks' unapplied gradients for a snapshot, as matrices with a row for each rank. Above
// maxGatheredBytes they have one row, the mean, from which the next update is the same up to rounding. It is
// collective.
func (st *state) gatherGradients(c *collective.Comm) (gradients []worker.Tensor, err error) {
	unapplied := make([]int64, len(st.byName))
	for i, v := range st.byName {
		if v.hasGradient() {
			unapplied[i] = 1
		}
	}
	if err := c.AllReduce(kernels.Of(unapplied), kernels.Max); err != nil {
		return nil, err
	}
	var own []kernels.Vector
	total := 0
	for i, v := range st.byName {
		if unapplied[i] != 0 {
			t := v.copyGradient()
			gradients, own = append(gradients, t), append(own, t.Data)
			total += c.Size() * len(t.Data.Bytes)
		}
	}
	if total > maxGatheredBytes {
		packed, err := sumPacked(c, own, 1/float64(c.Size()), nil)
		unpack(own, packed)
		return gradients, err
	}
	for i := range gradients {
		t := &gradients[i]
		t.Shape[0], t.Data.Bytes = c.Size(), allocate(c.Size()*len(t.Data.Bytes))
		if err := c.AllGather(t.Data, own[i]); err != nil {
			return nil, err
		}
	}
	return gradients, nil
}

// gradients returns the result of gatherGradients that the snapshot holds.
func (sn *snapshot) gradients() []worker.Tensor { return sn.withPrefix(gradientPrefix) }

// ownGradients returns this rank's row of each of the snapshot's gradients, or the mean of the rows if the number of
// ranks has changed.
func (sn *snapshot) ownGradients() map[string]worker.Tensor {
	gradients, present := sn.gradients(), sn.roster.present
	for i, t := range gradients {
		rows := slices.Collect(slices.Chunk(t.Data.Bytes, len(t.Data.Bytes)/t.Shape[0]))
		own := &gradients[i].Data
		if len(rows) == len(present) {
			own.Bytes = rows[slices.Index(present, sn.roster.rank)]
			continue
		}
		own.Bytes = allocate(len(rows[0]))
		for _, row := range rows {
			kernels.Fold(kernels.Sum, own.Type, own.Bytes, row)
		}
		kernels.Divide(*own, len(rows))
	}
	return indexByName(gradients)
}

func finite(v kernels.Vector) bool {
	if v.Type == kernels.Float32 {
		return kernels.Finite(kernels.As[float32](v))
	}
	return inside.Finite64(kernels.As[float64](v))
}
