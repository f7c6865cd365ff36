package linear

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// problem is the training objective of a linear model, in the solver's coordinates. A point (the solver's parameter
// vector) has k elements per column, followed by k intercepts, where k is the number of scores per row. Columns are
// centered and scaled, and the objective is scaled, so that gradients and curvatures are of order 1.
type problem struct {
	Options
	rows, valid *matrix.Rows // valid may be nil
	k           int
	weight      float64 // total weight of all rows
	shift       matrix.Shift
	mean        []float64 // mean of each column after subtracting shift
	start       []float64 // optimal intercepts of an intercept-only model

	unit  []float64 // converts a point's elements to coefficients; the last entry is for the intercept
	worth float64   // converts the solver's value to the objective

	pass         *matrix.Pass
	coefficients []float32
	intercept    []float64 // for shifted rows
}

// flattening is the assumed ratio of a classification loss's curvature near the minimum to its curvature at the
// start. The columns are scaled (preconditioned) for this lower curvature. If they were scaled for the initial one,
// the solver's later steps would be too long for columns that are rarely nonzero (compare Hsia, Chiang and Lin
// 2018).
const flattening = 0.05

// newProblem sets up the objective for fitting a linear model to t. It computes the statistics of the columns and
// the target, unless the checkpointed state already holds them. It is collective.
func newProblem(s *worker.Session, t *table.Table, o Options, state *matrix.State, target *spread) (p *problem, err error) {
	p = &problem{Options: o, k: 1}
	if o.Loss == Softmax {
		column, _ := t.Target()
		p.k = len(column.Categories)
	}
	if size := p.k * len(t.Columns()); size > mostCoefficients {
		return nil, matrix.Refuse("%d columns and %d classes make %d coefficients, and the limit is %d: select or hash the columns",
			len(t.Columns()), p.k, size, mostCoefficients)
	}
	size := int64(p.k * len(t.Columns()))
	need := coefficientBytes * size
	if target.Curvature != 0 { // a resumed solver has already allocated its points and history
		need -= (16 + 8*pairsKept) * size
	}
	_, err = memory.Check(s, memory.Need{
		What: fmt.Sprintf("a linear model of %d coefficients", size), Bytes: need,
		Advice: "use fewer columns (--columns, --ignore, --encode-width, --select with --best)",
	})
	if err != nil {
		return nil, err
	}
	if p.rows, err = matrix.Share(s, t); err != nil {
		return nil, err
	}
	if o.Validation != nil {
		if p.valid, err = matrix.Share(s, o.Validation); err != nil {
			return nil, err
		}
	}
	moments, err := state.Moments(p.rows)
	if err != nil {
		return nil, err
	}
	p.weight, p.start = moments.Weight, matrix.Array[float64](state, "start", p.k)
	p.shift, p.mean = moments.Shift()
	if target.Curvature == 0 {
		if *target, err = p.analyzeTarget(); err != nil {
			return nil, err
		}
	}
	score, curvature := target.Slope/target.Curvature, target.Curvature
	if o.Loss.Classifies() {
		curvature *= flattening
	}
	p.worth, p.unit = target.Slope*score, make([]float64, p.rows.Columns+1)
	for j, variance := range moments.Variance {
		if variance > 0 { // a constant column keeps the coefficient 0
			p.unit[j] = score / math.Sqrt(variance+o.L2/curvature)
		}
	}
	p.unit[p.rows.Columns] = score
	p.coefficients, p.intercept = make([]float32, p.rows.Columns*p.k), make([]float64, p.k)
	return p, nil
}

// coefficientBytes is the solver's memory per coefficient.
const coefficientBytes = 170

// mostCoefficients limits columns × classes, so that a mistake, such as using an ID column as the target, does not
// exhaust memory.
const mostCoefficients = 1 << 27

func (p *problem) size() int { return len(p.unit) * p.k }

// l1 returns the L1 penalty weight of each element of the solver's parameter vector, or nil without an L1 penalty.
func (p *problem) l1() []float64 {
	if p.L1 == 0 {
		return nil
	}
	weights := make([]float64, p.size())
	for i := range p.coefficients {
		weights[i] = p.L1 * p.unit[i/p.k] / p.worth
	}
	return weights
}

// begin starts the solver at the best intercept-only model.
func (p *problem) begin(s *search) error {
	if err := s.begin(); err != nil {
		return err
	}
	if math.IsNaN(s.Value) {
		return matrix.Refuse("the products of columns, weights and target are too large for float32: scale them")
	}
	return nil
}

// place sets p.coefficients and p.intercept from the solver's parameter vector x. The solver works with centered
// and rescaled columns, and place undoes that transformation.
func (p *problem) place(x []float64) {
	d, k := p.rows.Columns, p.k
	for c := range k {
		p.intercept[c] = p.start[c] + x[d*k+c]*p.unit[d]
	}
	for j, unit := range p.unit[:d] {
		for c := range k {
			w := float32(x[j*k+c] * unit)
			p.coefficients[j*k+c] = w
			p.intercept[c] -= p.mean[j] * float64(w)
		}
	}
}

// score subtracts the column offsets p.shift from the rows of b. It returns the shifted block and its raw scores
// under the current coefficients. The scores exclude the intercept.
func (p *problem) score(t *matrix.Thread, b *table.Block) (*table.Block, []float32) {
	b = t.Shifted(b, p.shift)
	z := matrix.Grown(&t.Scores, b.Rows*p.k)
	t.Times(b, p.coefficients, p.k, nil, z)
	return b, z
}

// evaluate returns the objective at the parameter vector x, without the L1 penalty, and writes its gradient to
// gradient. It is collective.
func (p *problem) evaluate(x, gradient []float64) (float64, error) {
	d, k, n := p.rows.Columns, p.k, p.size()
	if p.pass == nil {
		p.pass = p.rows.Pass(n + 1)
	}
	p.place(x)
	totals, err := p.pass.Run(func(t *matrix.Thread, block int) {
		b, z := p.score(t, &p.rows.Blocks[block])
		t.Sum.AddAt(n, p.Loss.derive(t, b, z, p.intercept, p.Delta))
		t.Transposed(b, d, z, k, t.Sum.Add32)
	})
	if err != nil {
		return 0, err
	}
	residuals, squares, share := totals[d*k:n], 0.0, 1/p.weight
	for j, unit := range p.unit[:d] {
		factor := unit / p.worth
		for c, residual := range residuals {
			w := x[j*k+c] * unit
			squares += w * w
			gradient[j*k+c] = ((totals[j*k+c]-p.mean[j]*residual)*share + p.L2*w) * factor
		}
	}
	for c, residual := range residuals {
		gradient[d*k+c] = residual * share * p.unit[d] / p.worth
	}
	return (totals[n]*share + p.L2/2*squares) / p.worth, nil
}
