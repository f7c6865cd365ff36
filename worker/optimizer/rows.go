package optimizer

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// gradient returns the dense or sparse gradient of parameter i.
func gradient(i int, grads []worker.Tensor, rows []*worker.Rows) optim.Gradient {
	if lazy(i, rows) {
		return optim.Gradient{Data: rows[i].Packed, Width: rows[i].Width}
	}
	return optim.Gradient{Data: floats(grads[i])}
}

// lazy reports whether the gradient of parameter i is sparse.
func lazy(i int, rows []*worker.Rows) bool { return rows != nil && rows[i] != nil }
