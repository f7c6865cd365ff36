// Package factors implements distributed principal component analysis (PCA) and truncated SVD. Start with [Fit].
//
// With few columns, one pass accumulates the covariance matrix, whose leading eigenvectors are the components. With
// many columns, randomized subspace iteration multiplies by that matrix repeatedly without forming it (Halko,
// Martinsson and Tropp 2011, "Finding structure with randomness"). Rows are centered implicitly, so sparse rows
// stay sparse.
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

// A Method is an algorithm for computing the principal components.
type Method string

// The methods.
const (
	// Exact computes the eigenvectors of the covariance matrix, which takes one pass over the table. Its time and
	// memory are quadratic in the number of columns.
	Exact Method = "exact"
	// Randomised uses randomized subspace iteration, with one pass over the table per iteration. Its time and
	// memory are proportional to columns × components.
	Randomised Method = "randomised"
)

// Options configures Fit. The zero value is valid.
type Options struct {
	// Components is the number of components; 0 means 10, or the number of columns if that is smaller.
	Components int
	// Uncentred computes the truncated SVD of the rows without centering them, instead of PCA.
	Uncentred bool
	// Whiten scales each projected column to unit variance. A column with zero variance becomes 0.
	Whiten bool
	// Method is the solver. The default is Exact for up to 1,024 columns and Randomised for more.
	Method Method
	// Iterations is the maximum number of iterations for Randomised; 0 means 30.
	Iterations int
	// Tolerance stops the iterations when one of them raises the components' eigenvalues by at most this fraction
	// on average. 0 means 1e-3.
	Tolerance float64
	// Seed seeds the initial subspace of Randomised.
	Seed uint64
}

// Check returns an error if the options are invalid regardless of the table.
func (o Options) Check() error {
	switch {
	case o.Components < 0 || o.Components > mostComponents:
		return matrix.Refuse("components is %d: want 1 to %d", o.Components, mostComponents)
	case o.Method != "" && o.Method != Exact && o.Method != Randomised:
		return matrix.Refuse("unknown method %q: want exact or randomised", o.Method)
	case o.Iterations < 0:
		return matrix.Refuse("iterations is %d: want at least 1", o.Iterations)
	case !(o.Tolerance >= 0) || math.IsInf(o.Tolerance, 0):
		return matrix.Refuse("tolerance is %v: want a finite number that is not negative", o.Tolerance)
	}
	return nil
}

const (
	exactUpTo      = 1024    // most columns for which Exact is the default
	mostExact      = 4096    // most columns that Exact accepts
	mostComponents = 2048    // every rank decomposes a square matrix of about this size
	mostNumbers    = 1 << 27 // limit on columns × components
)

// complete fills in the defaults, and returns an error if the table does not suit the options.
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
		return o, matrix.Refuse("components is %d, and the table has %d columns: ask for at most that many", o.Components, d)
	case o.Method == Exact && d > mostExact:
		return o, matrix.Refuse("the method exact takes up to %d columns, and the table has %d: choose randomised", mostExact, d)
	case o.Components*d > mostNumbers:
		return o, matrix.Refuse("%d components of %d columns need %d values, but the limit is %d: "+
			"ask for fewer, or select or hash the columns", o.Components, d, o.Components*d, mostNumbers)
	}
	return o, nil
}

// need estimates the memory that a rank needs to decompose a table with this many columns.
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

// position records the progress of a decomposition. It is the fixed-size part of the checkpointed state.
type position struct {
	Passes              int64
	Finished, Converged bool
}

// problem holds the input table and the state of the decomposition.
type problem struct {
	Options
	*position
	rows    *matrix.Rows
	moments matrix.Moments
	shift   matrix.Shift
	mean    []float64 // mean of each column after subtracting shift
	// sizes holds the root mean square of each column after subtracting the matrix.Shift. By Cauchy-Schwarz, the
	// weighted mean of the product of columns i and j is at most sizes[i]·sizes[j]. That bound gives the
	// fixed-point scale for summing such products as integers.
	sizes []float64

	state     *matrix.State
	axes      []float32 // columns × components
	variances []float64 // variance along each axis, as a mean over the rows
}

// Fit returns the leading principal components of a numeric table. All ranks must call it together. Each pass over
// the table counts as one training step of s. The model is bit-identical on any number of ranks.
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

// progress returns the progress report for a pass, given the components' variances. Its loss is the unexplained
// fraction of the total variance.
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

// sum adds x in a fixed order. The order of floats.Sum depends on the alignment of x.
func sum(x []float64) (total float64) {
	for _, v := range x {
		total += v
	}
	return total
}
