// Package factors finds the directions in which the rows of a table vary most: PCA, and the truncated SVD.
//
// With few columns, one pass sums up the covariance matrix, whose leading eigenvectors are the components. With many, a random
// subspace is multiplied by that matrix again and again, without forming it (Halko, Martinsson and Tropp 2011,
// "Finding structure with randomness"). Rows are centred implicitly, so sparse ones stay sparse.
package factors

import (
	"cmp"
	"fmt"
	"math"

	"gonum.org/v1/gonum/floats"

	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// A Method is a way to find components.
type Method string

// The methods.
const (
	// Exact takes one pass, and time and memory that grow with the square of the columns.
	Exact Method = "exact"
	// Randomised takes a pass for each iteration, and time and memory that grow with columns times components.
	Randomised Method = "randomised"
)

// Options say which components Fit looks for. The zero value works.
type Options struct {
	// Components is their number; 0 means 10, or as many as there are columns if those are fewer.
	Components int
	// Uncentred asks for the truncated SVD of the rows as they are, in the place of PCA.
	Uncentred bool
	// Whiten scales each projected column to a variance of 1. One without variance becomes 0.
	Whiten bool
	// Method is by default Exact up to 1,024 columns, and Randomised beyond.
	Method Method
	// Iterations is the most that Randomised does; 0 means 30.
	Iterations int
	// Tolerance ends them when one adds no more than this share to a component's eigenvalue, on average. 0 means 1e-3.
	Tolerance float64
	// Seed decides where Randomised starts.
	Seed uint64
}

// Check refuses options that suit no table.
func (o Options) Check() error {
	switch {
	case o.Components < 0 || o.Components > mostComponents:
		return matrix.Refuse("components is %d: want 1 to %d", o.Components, mostComponents)
	case o.Method != "" && o.Method != Exact && o.Method != Randomised:
		return matrix.Refuse("there is no method %q: want exact or randomised", o.Method)
	case o.Iterations < 0:
		return matrix.Refuse("iterations is %d: want at least 1", o.Iterations)
	case !(o.Tolerance >= 0) || math.IsInf(o.Tolerance, 0):
		return matrix.Refuse("tolerance is %v: want a finite number that is not negative", o.Tolerance)
	}
	return nil
}

const (
	exactUpTo      = 1024    // columns, by default
	mostExact      = 4096    // columns
	mostComponents = 2048    // whose small matrices every rank decomposes
	mostNumbers    = 1 << 27 // columns times components
)

// complete fills in the defaults, and refuses a table that doesn't suit the options.
func (o Options) complete(t *table.Table) (Options, error) {
	if err := cmp.Or(o.Check(), matrix.Check(t, "PCA")); err != nil {
		return o, err
	}
	d := len(t.Columns())
	o.Components, o.Iterations, o.Tolerance = cmp.Or(o.Components, min(10, d)), cmp.Or(o.Iterations, 30), cmp.Or(o.Tolerance, 1e-3)
	if d > exactUpTo {
		o.Method = cmp.Or(o.Method, Randomised)
	}
	o.Method = cmp.Or(o.Method, Exact)
	switch {
	case t.Rows() < 2:
		return o, matrix.Refuse("the table has 1 row: PCA needs at least 2")
	case o.Components > d:
		return o, matrix.Refuse("components is %d, and the table has %d columns: ask for at most so many", o.Components, d)
	case o.Method == Exact && d > mostExact:
		return o, matrix.Refuse("the method exact takes up to %d columns, and the table has %d: choose randomised", mostExact, d)
	case o.Components*d > mostNumbers:
		return o, matrix.Refuse("%d components of %d columns have %d numbers, and the limit is %d: ask for fewer, or select or hash the columns", o.Components, d, o.Components*d, mostNumbers)
	}
	return o, nil
}

// need returns the memory for a table of this many columns.
func (o Options) need(columns int64) memory.Need {
	elements, advice := columns*columns, "use --method randomised"
	if o.Method == Randomised {
		elements, advice = columns*int64(o.Components+17), "use fewer --components"
	}
	return memory.Need{
		What: fmt.Sprintf("PCA of %d columns", columns), Bytes: 20 * elements, Later: 10 * elements,
		Advice: advice + ", or fewer columns (--columns, --ignore, --encode-width)",
	}
}

// position is the part of the state that has a fixed size.
type position struct {
	Passes              int64
	Finished, Converged bool
}

// problem is a table whose components are sought, and the state that will hold them.
type problem struct {
	Options
	*position
	rows    *matrix.Rows
	moments matrix.Moments
	shift   matrix.Shift
	mean    []float64 // of the shifted columns
	// sizes are their root mean squares. No weighted mean of products exceeds the product of two sizes (Cauchy and Schwarz),
	// so sums can be scaled to integers.
	sizes []float64

	state     *matrix.State
	axes      []float32 // columns × components
	variances []float64 // along each, as means over the rows
}

// Fit returns the leading components of a table of numbers. It is collective, and each pass is a step.
// The model has the same bits on any number of ranks.
func Fit(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	o, err := o.complete(t)
	if err != nil {
		return nil, err
	}
	if _, err := memory.Check(s, o.need(int64(len(t.Columns())))); err != nil {
		return nil, err
	}
	state := matrix.Resume(s, "pca", t, o.Components, o.Uncentred, o.Method, o.Iterations, o.Tolerance, o.Seed)
	p := &problem{
		Options: o, state: state, position: &matrix.Array[position](state, "position", 1)[0],
		axes: matrix.Array[float32](state, "axes", len(t.Columns())*o.Components), variances: matrix.Array[float64](state, "variances", o.Components),
	}
	if p.rows, err = matrix.Share(s, t); err != nil {
		return nil, err
	}
	if p.moments, err = state.Moments(p.rows); err != nil {
		return nil, err
	}
	p.shift, p.mean = p.moments.Shift()
	p.sizes = p.moments.Sizes()
	switch {
	case p.Finished:
	case floats.Dot(p.sizes, p.sizes)*max(1, p.moments.Weight*min(1, table.BlockRows/float64(t.Rows()))) > math.MaxFloat32/1024:
		err = matrix.Refuse("the products of columns and weights are too large for float32: scale them")
	case o.Method == Exact:
		err = p.exact()
	default:
		err = p.randomised()
	}
	if err != nil {
		return nil, err
	}
	return p.model(), nil
}

// progress has for a loss the share of the variance that the components leave unexplained.
func (p *problem) progress(variances []float64) worker.Progress {
	progress := worker.Progress{What: "passes", Done: int(p.Passes), Of: p.Iterations, Samples: p.rows.Table.Rows()}
	if p.Finished {
		progress.Of = progress.Done
	}
	if total := sum(p.moments.Variance); total > 0 {
		progress.Loss = max(1-sum(variances)/total, 0)
	}
	return progress
}

// sum adds in one order. That of floats.Sum depends on where x lies in memory.
func sum(x []float64) (total float64) {
	for _, v := range x {
		total += v
	}
	return total
}
