// Package cluster implements distributed k-means clustering of tables. Start with [Fit].
//
// The centers are initialized with k-means|| (Bahmani, Moseley, Vattani, Kumar and Vassilvitskii 2012, "Scalable
// k-means++") and refined by Lloyd's algorithm, which skips rows that cannot have changed cluster (Hamerly 2010,
// "Making k-means even faster"). Rows are assigned by their float64 distance, and clusters are summed as integers.
// The result is therefore bit-identical with or without skipping, and on any number of ranks.
package cluster

import (
	"cmp"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Options configures Fit. The zero value is valid.
type Options struct {
	// K is the number of clusters; 0 means 8. A table with fewer distinct rows gets one cluster per distinct row.
	K int
	// Iterations is the maximum number of iterations; 0 means 300. With a single start, a resumed job may raise it.
	Iterations int
	// Tolerance stops the iterations when the sum of the centers' squared shifts is at most this fraction of the
	// mean column variance. 0 means 1e-4.
	Tolerance float64
	// Starts is the number of initializations (scikit-learn's n_init); 0 means 1. They use the seeds Seed, Seed+1
	// and so on, and Fit returns the model with the lowest inertia.
	Starts int
	// Seed seeds the choice of the initial centers.
	Seed uint64
}

// Check returns an error if the options are invalid regardless of the table.
func (o Options) Check() error {
	switch {
	case o.K < 0 || o.K > mostClusters:
		return matrix.Refuse("k is %d: want 1 to %d clusters", o.K, mostClusters)
	case o.Iterations < 0:
		return matrix.Refuse("iterations is %d: want at least 1", o.Iterations)
	case o.Starts < 0:
		return matrix.Refuse("starts is %d: want at least 1", o.Starts)
	case !(o.Tolerance >= 0) || math.IsInf(o.Tolerance, 0):
		return matrix.Refuse("tolerance is %v: want a finite number that is not negative", o.Tolerance)
	}
	return nil
}

// Limits on the number of clusters, and on clusters × columns.
const (
	mostClusters = 1 << 16
	mostNumbers  = 1 << 27
)

// position records the progress of a k-means run. It is the fixed-size part of the checkpointed state.
type position struct {
	Clusters, Iterations int64
	Measured             int64 // the iteration count at which Inertia was computed
	Inertia              float64
	Converged            bool
}

// Fit clusters a numeric table, minimizing the weighted sum of squared distances from rows to their centers. All
// ranks must call it together. The initialization counts as one training step of s, and so does each iteration. The
// model is bit-identical on any number of ranks.
func Fit(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	if err := cmp.Or(o.Check(), matrix.Check(t, "k-means")); err != nil {
		return nil, err
	}
	o.K, o.Iterations, o.Tolerance = cmp.Or(o.K, 8), cmp.Or(o.Iterations, 300), cmp.Or(o.Tolerance, 1e-4)
	var best *Model
	for range max(o.Starts, 1) {
		m, err := search(s, t, o)
		if err != nil {
			return nil, err
		}
		o.Seed++
		if best == nil || m.Inertia < best.Inertia {
			best = m
		}
	}
	return best, nil
}

// search runs k-means from one initialization.
func search(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	k, d := min(o.K, t.Rows()), len(t.Columns())
	if k*d > mostNumbers {
		return nil, matrix.Refuse("%d centers of %d columns need %d values, but the limit is %d: "+
			"ask for fewer clusters, or reduce the columns by PCA", k, d, k*d, mostNumbers)
	}
	_, err := memory.Check(s, memory.Need{
		What:  fmt.Sprintf("k-means with %d centers of %d columns", k, d),
		Bytes: 16*int64(t.Rows()/s.Size()) + 32*int64(k*d), Later: 118 * int64((k+15)*d),
		Advice: "use a lower --k, fewer columns (--columns, --ignore, --encode-width), or more hosts (-H)",
	})
	if err != nil {
		return nil, err
	}
	state := matrix.Resume(s, "kmeans", t, o.K, o.Tolerance, o.Seed)
	at := &matrix.Array[position](state, "position", 1)[0]
	kept, sizes := matrix.Array[float32](state, "centres", k*d), matrix.Array[float64](state, "sizes", k)
	rows, err := matrix.Share(s, t)
	if err != nil {
		return nil, err
	}
	moments, err := state.Moments(rows)
	if err != nil {
		return nil, err
	}
	space := newSpace(rows, moments)
	if at.Clusters == 0 {
		first, err := space.seed(k, o.Seed)
		if err != nil {
			return nil, err
		}
		if found := len(first) / d; found < o.K {
			s.Log("the table has only %d distinct rows, so there are %d clusters and not %d", found, found, o.K)
		}
		err = state.Step(func() worker.Progress {
			at.Clusters = int64(copy(kept, first) / d)
			return worker.Progress{What: "first centres", Done: 1, Of: 1, NoLoss: true, Samples: t.Rows()}
		})
		if err != nil {
			return nil, err
		}
	}
	kept, sizes = kept[:int(at.Clusters)*d], sizes[:at.Clusters]
	done := func() bool { return at.Converged || int(at.Iterations) >= o.Iterations }
	if !done() || at.Measured < at.Iterations {
		l := newLloyd(space, kept)
		for !done() {
			moved, inertia, err := l.iterate()
			if err != nil {
				return nil, err
			}
			err = state.Step(func() worker.Progress {
				copy(kept, l.centres.rows)
				at.Iterations, at.Converged = at.Iterations+1, moved <= o.Tolerance*space.variance
				return worker.Progress{What: "iterations", Done: int(at.Iterations), Of: o.Iterations, Loss: inertia / space.weight, Samples: t.Rows()}
			})
			if err != nil {
				return nil, err
			}
		}
		weights, inertia, err := l.measure()
		if err != nil {
			return nil, err
		}
		if !at.Converged {
			s.Log("k-means has not converged in %d iterations: allow more iterations, or raise the tolerance", at.Iterations)
		}
		err = state.Step(func() worker.Progress {
			copy(sizes, weights)
			at.Measured, at.Inertia = at.Iterations, inertia
			return worker.Progress{What: "iterations", Done: int(at.Iterations), Of: int(at.Iterations), Loss: inertia / space.weight, Samples: t.Rows()}
		})
		if err != nil {
			return nil, err
		}
	}
	return space.model(at, kept, sizes), nil
}
