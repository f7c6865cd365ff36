package mesh

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// HasMatrices reports whether the optimizer orthogonalizes the update of any of m's parameters, as Muon does for
// weight matrices.
func (m *Module) HasMatrices() bool {
	return slices.ContainsFunc(m.Tensors, func(t Tensor) bool { return t.Matrix != nil })
}

// Matrices divides the work of an optimizer such as Muon among the data-parallel replicas. It returns the
// parameters whose updates must be orthogonalized, the most expensive first, and the replica that does so for each.
// A sharded parameter goes to its owner, as given by owners. Any other parameter goes to the replica that has the
// least work so far. All tensor-parallel shards of a stage get the same result.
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

// MatricesOf returns one entry for each of params, the parameters of shard k. The entry describes the parameter's
// matrix if the optimizer orthogonalizes its update, as Muon does, and is nil otherwise.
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
