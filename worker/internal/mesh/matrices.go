package mesh

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// HasMatrices reports whether the update of any parameter of the module is orthogonalized.
func (m *Module) HasMatrices() bool {
	return slices.ContainsFunc(m.Tensors, func(t Tensor) bool { return t.Matrix != nil })
}

// Matrices returns the parameters whose update is orthogonalized, the most expensive first, and the replica that
// orthogonalizes each one. For a sharded parameter that is its owner, as given by owners. Each other parameter goes to
// the replica that has the least work so far. All tensor-parallel shards of a stage get the same result.
func (m *Module) Matrices(replicas int, owners []int) (params, computedBy []int) {
	for i, t := range m.Tensors {
		if t.Matrix != nil {
			params = append(params, i)
		}
	}
	slices.SortStableFunc(params, func(a, b int) int { return cmp.Compare(m.Tensors[b].Matrix.Cost(), m.Tensors[a].Matrix.Cost()) })
	work := make([]float64, replicas)
	for _, i := range params {
		replica := owners[i]
		if !m.Tensors[i].Rule.Sharded() {
			replica = slices.Index(work, slices.Min(work))
		}
		work[replica] += m.Tensors[i].Matrix.Cost()
		computedBy = append(computedBy, replica)
	}
	return params, computedBy
}

// MatricesOf returns the Matrix, or nil, of each of a shard's parameters.
func (l *Layout) MatricesOf(k Key, params []tensor.Tensor) []*tensor.Matrix {
	matrices := make([]*tensor.Matrix, len(params))
	for i := 0; i < len(params) && !k.IsRows(); i++ {
		m := &l.Modules[k.Coordinate]
		matrices[i] = m.Tensors[m.Find(params[i].Name)].Matrix
	}
	return matrices
}

// sameParams reports whether two modules list the same parameters in the same order.
func (m *Module) sameParams(o *Module) bool {
	return slices.EqualFunc(m.Tensors[:m.Params], o.Tensors[:o.Params], func(a, b Tensor) bool {
		return a.Name == b.Name && a.Split == b.Split && (a.Matrix == nil) == (b.Matrix == nil)
	})
}
