// Package linear fits linear models to tables: least-squares, Poisson and Huber regression, and logistic and
// softmax classification.
//
// [Fit] minimizes
//
//	Σ weight·loss(x·w + b, y) / Σ weight  +  L1·Σ|w|  +  L2/2·Σw²
//
// where the intercept b is not penalized. The solver is L-BFGS (Liu and Nocedal 1989) or, with an L1 penalty, its
// orthant-wise variant OWL-QN (Andrew and Gao 2007, "Scalable training of L1-regularized log-linear models"). It
// works on centered and scaled columns, which speeds up convergence without changing the objective.
package linear

import (
	"cmp"
	"math"

	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Options configures Fit. The zero value is valid.
type Options struct {
	// Loss is the loss function. The default is Squared for a numeric target, Logistic for two classes and Softmax
	// for more.
	Loss Loss
	// L1 and L2 are the regularization strengths; 0 disables a penalty. Setting both gives the elastic net.
	L1, L2 float64
	// Delta is the residual above which the Huber loss is linear; 0 means 1.
	Delta float64
	// Iterations is the maximum number of iterations; 0 means 500. A resumed job may raise it.
	Iterations int
	// Tolerance is the convergence threshold. The solver stops when no column's correlation with the residuals, net
	// of the penalty gradient, exceeds it. 0 means 1e-4.
	Tolerance float64
	// Validation is an optional table with the same columns, on which the final model is evaluated.
	Validation *table.Table
}

// Check returns an error if the options are invalid regardless of the table.
func (o Options) Check() error {
	if _, err := ParseLoss(string(o.Loss)); err != nil {
		return worker.BadInput(err)
	}
	for _, n := range []struct {
		name  string
		value float64
	}{{"l1", o.L1}, {"l2", o.L2}, {"delta", o.Delta}, {"iterations", float64(o.Iterations)}, {"tolerance", o.Tolerance}} {
		if !(n.value >= 0) || math.IsInf(n.value, 0) {
			return matrix.Refuse("%s is %v: want a finite number that is not negative", n.name, n.value)
		}
	}
	if o.Delta != 0 && o.Loss != Huber {
		return matrix.Refuse("delta is %v, but only the huber loss uses it: choose that loss, or omit delta", o.Delta)
	}
	return nil
}

// complete fills in the defaults, and returns an error if the tables do not suit the options.
func (o Options) complete(t *table.Table) (Options, error) {
	if err := cmp.Or(o.Check(), matrix.Check(t, "a linear model")); err != nil {
		return o, err
	}
	target, ok := t.Target()
	if !ok {
		return o, matrix.Refuse("the table has no target: name the column that the linear model should predict")
	}
	var err error
	if o.Loss, err = o.Loss.suiting(target); err != nil {
		return o, err
	}
	o.Delta, o.Iterations, o.Tolerance = cmp.Or(o.Delta, 1), cmp.Or(o.Iterations, 500), cmp.Or(o.Tolerance, 1e-4)
	if o.Validation == nil {
		return o, nil
	}
	return o, checkValidation(o.Validation, t)
}

// outcome holds the checkpointed state of a fit that doesn't belong to the solver: the target's statistics and the
// final training and validation metrics.
type outcome struct {
	Target          spread
	Measured        int64 // 1 + the iteration count at which the scores were computed
	Training, Valid scores
}

// Fit fits a linear model to a numeric table. All ranks must call it together. Each solver iteration counts as one
// training step of s. The model is bit-identical on any number of ranks. If the solver does not converge, Fit logs
// a warning and still returns the model.
func Fit(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	o, err := o.complete(t)
	if err != nil {
		return nil, err
	}
	validation := ""
	if o.Validation != nil {
		validation = o.Validation.ID()
	}
	state := matrix.Resume(s, "linear", t, o.Loss, o.L1, o.L2, o.Delta, o.Tolerance, validation)
	out := &matrix.Array[outcome](state, "outcome", 1)[0]
	p, err := newProblem(s, t, o, state, &out.Target)
	if err != nil {
		return nil, err
	}
	n := p.size()
	search := &search{
		position: &matrix.Array[position](state, "position", 1)[0], f: p.evaluate, l1: p.l1(), tolerance: o.Tolerance,
		x: matrix.Array[float64](state, "point", n), gradient: matrix.Array[float64](state, "gradient", n),
		history: matrix.Array[float32](state, "history", 2*pairsKept*n),
	}
	if err := state.Err(); err != nil {
		return nil, err
	}
	progress := func() worker.Progress {
		return worker.Progress{What: "iterations", Done: int(search.Iterations), Of: o.Iterations, Loss: search.Value * p.worth, Samples: t.Rows()}
	}
	if search.Status == fresh {
		if err := p.begin(search); err != nil {
			return nil, err
		}
	}
	for search.Status == searching && int(search.Iterations) < o.Iterations {
		if err := search.propose(); err != nil {
			return nil, err
		}
		if err := state.Step(func() worker.Progress { search.accept(); return progress() }); err != nil {
			return nil, err
		}
	}
	if out.Measured <= search.Iterations {
		training, valid, err := p.scores(search.x)
		if err != nil {
			return nil, err
		}
		warn(s, search, o)
		err = state.Step(func() worker.Progress {
			out.Measured, out.Training, out.Valid = search.Iterations+1, training, valid
			if search.Status != searching {
				state.Drop("gradient")
				state.Drop("history")
			}
			last := progress()
			last.Of = last.Done
			return last
		})
		if err != nil {
			return nil, err
		}
	}
	m := p.model(search, out)
	if err := p.classify(m); err != nil {
		return nil, err
	}
	return m, nil
}

func warn(s *worker.Session, search *search, o Options) {
	switch search.Status {
	case searching:
		s.Log("the linear model has not converged in %d iterations (gradient %.2g, tolerance %g): allow more iterations, or raise l2",
			search.Iterations, search.Steepest, o.Tolerance)
	case stalled:
		s.Log("the linear model has not converged: after %d iterations rounding hides all progress (gradient %.2g, tolerance %g): raise the tolerance or l2",
			search.Iterations, search.Steepest, o.Tolerance)
	}
}
