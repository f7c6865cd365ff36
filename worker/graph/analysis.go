package graph

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
)

// unusualRows is the batch size at which a graph with unnamed nodes is first built and analyzed. With a batch size
// of 2, an input too often has the shape of a weight.
const unusualRows = 17

// errUnnamed reports that the graph has unnamed nodes. The caller must then build and analyze the graph again with
// a special batch size (see unusualRows).
var errUnnamed = errors.New("the graph has unnamed nodes")

// rowAnalysis records how a graph depends on its number of rows. A single graph doesn't show that, so it is found
// by building graphs for two row counts, comparing them and running them.
type rowAnalysis struct {
	unnamed  int      // number of leaves that build does not name
	shared   []string // variables that don't depend on the rows
	scalar   bool     // Net.Losses is a scalar
	dropouts []stride
	norms    []stride
	terms    []termPlan
}

// stride is the number of consecutive elements of a tensor that belong to one row of the batch. The tensor can be
// read as outer × rows × stride. If the rows come first, outer is 1.
type stride int

// errUnrolled returns the error for a graph in which the number of calls to a function depends on the number of
// rows.
func errUnrolled(call string) error {
	return fmt.Errorf("build calls G.%s more often for more rows: apply it to the whole batch, %s", call, orOwnLoop)
}

// analyze rewrites and binds the first graph that the user's build function returns. It also determines how the
// graph depends on the batch size, and stores that in s.analysis for later builds.
func (s *source) analyze(d *description) (err error) {
	if d.unnamed > 0 && d.rows < unusualRows {
		s.discarded = append(s.discarded, discarded{d.graph, d.rows})
		return errUnnamed
	}
	s.analysis = &rowAnalysis{unnamed: d.unnamed, scalar: d.cost != nil}
	defer func() {
		if err != nil {
			s.analysis, s.bindings = nil, bindings{}
		}
	}()
	var double, again *description
	if d.cost != nil || len(d.variables)+len(d.constants)+len(d.dropouts)+len(d.norms) > 0 {
		if double, err = s.runBuild(2 * d.rows); err != nil {
			return err
		}
		if double.unnamed < d.unnamed {
			return mergedError("gorgonia merges two unnamed nodes because they have the same shape")
		}
		again = d
		if !slices.Equal(digests(d.variables, d.constants), digests(double.variables, double.constants)) {
			if again, err = s.runBuild(d.rows); err != nil {
				return err
			}
		}
		if s.analysis.shared, err = sharedVariables(d, double, again); err != nil {
			return err
		}
	}
	if err := s.complete(d, nil, nil); err != nil {
		return err
	}
	for _, other := range []*description{double, again} {
		if other == nil || other == d {
			continue
		}
		if err := s.complete(other, d.params, d.states); err != nil {
			return err
		}
	}
	defer d.perturbWeights()()
	return s.analysis.measure(d, double)
}

// digests returns sorted checksums of the values of leaves.
func digests(lists ...G.Nodes) (all []uint32) {
	for _, n := range slices.Concat(lists...) {
		var data []float32
		if n.Value() != nil {
			data, _ = asFloats(n.Value()) // a value of another type is not compared
		}
		all = append(all, kernels.CRC32C(uint32(n.Shape().TotalSize()), kernels.Of(data).Bytes))
	}
	slices.Sort(all)
	return all
}

// sharedVariables returns the names of the variables of d that don't depend on the batch size. A variable is a leaf
// node that the Net doesn't list.
//
// It compares d with two more builds of the same graph. The second argument has twice the batch size of d. The
// third has the same batch size as d, which distinguishes random values from values computed from the batch size.
func sharedVariables(d, double, again *description) (shared []string, err error) {
	if !slices.Equal(digests(d.constants), digests(again.constants)) {
		return nil, errors.New("G.NewConstant gets different values in each call of build, so ranks would differ: " +
			"make the node with G.NewTensor and WithValue, which is sent from rank 0 and saved")
	}
	for _, n := range d.variables {
		namesake := func(in *description) G.Nodes {
			return slices.DeleteFunc(slices.Clone(in.variables), func(m *G.Node) bool { return m.Name() != n.Name() })
		}
		own, other := digests(G.Nodes{n}), namesake(double)
		random := !slices.Equal(own, digests(namesake(again)))
		fixedShape := len(other) == 1 && slices.Equal(n.Shape(), other[0].Shape())
		switch {
		case fixedShape && (random || slices.Equal(own, digests(other))):
			shared = append(shared, n.Name())
		case n.Value() == nil:
			return nil, fmt.Errorf("%s has no value: list it in Net.Inputs or Net.Params, or bind one to it", n.Name())
		case random:
			return nil, fmt.Errorf("%s has random values and its shape depends on the batch size, but ranks share batches: "+
				"give it one row and broadcast that, list it in Net.Inputs, %s", n.Name(), orOwnLoop)
		}
	}
	return shared, nil
}

// measure checks that the graph d computes the rows of a batch independently. For the operand of each dropout,
// batch norm and loss term, it records which elements belong to which row. It also records how each loss term
// scales with the batch size.
//
// The argument double is the same graph built for twice the batch size. It may be nil if d has no dropouts, batch
// norms or loss terms.
func (v *rowAnalysis) measure(d, double *description) error {
	var checks []rowCheck
	if d.cost == nil {
		checks = append(checks, rowCheck{d.Losses, "Net.Losses", []stride{1}})
	}
	if shape := d.Outputs.Shape(); len(shape) > 0 && shape[0] == d.rows {
		checks = append(checks, rowCheck{d.Outputs, "Net.Outputs", []stride{stride(shape.TotalSize() / d.rows)}})
	}
	if double == nil {
		_, err := d.checkRowsApart(checks)
		return err
	}
	switch {
	case len(d.dropouts) != len(double.dropouts):
		return errUnrolled("Dropout")
	case len(d.norms) != len(double.norms):
		return errUnrolled("BatchNorm")
	case len(d.terms) != len(double.terms):
		return errUnrolled("Sum or Mean")
	}
	add := func(n, twice *G.Node, label string) bool {
		candidates := stridesOf(n.Shape(), twice.Shape(), d.rows)
		checks = append(checks, rowCheck{n, label, candidates})
		return len(candidates) > 0
	}
	for i, t := range d.terms {
		// The body of a dot product is flattened, which leaves the order of its elements as it is.
		if !t.penalty && !add(t.summed, double.terms[i].summed, "Net.Losses") {
			return errNotOverRows(t.body[0])
		}
	}
	for i, n := range d.dropouts {
		if !add(n, double.dropouts[i], "the operand of Dropout") {
			return errDropoutWithoutRows
		}
	}
	for i, n := range d.norms {
		if !add(n, double.norms[i], "the operand of BatchNorm") || n.Shape()[0] == double.norms[i].Shape()[0] {
			return errNormWithoutRows
		}
	}
	strides, err := d.checkRowsApart(checks)
	if err != nil {
		return err
	}
	powers, err := powersOf(d, double)
	if err != nil {
		return err
	}
	for i, t := range d.terms {
		v.terms = append(v.terms, termPlan{strides[t.summed], powers[i]})
	}
	for _, n := range d.dropouts {
		v.dropouts = append(v.dropouts, strides[n])
	}
	for _, n := range d.norms {
		v.norms = append(v.norms, strides[n])
	}
	return nil
}

// stridesOf returns the possible strides of a tensor, largest first. A stride is the number of consecutive elements
// that belong to one row of the batch. The first argument is the tensor's shape at a batch size of rows, and the
// second is its shape at twice that size. The result is empty unless exactly one dimension grows with the batch
// size.
func stridesOf(shape, double []int, rows int) (candidates []stride) {
	inner := 1
	for axis, size := range slices.Backward(shape) {
		if len(double) == len(shape) && double[axis] == size {
			inner *= size
			continue
		}
		if len(double) != len(shape) || double[axis] != 2*size || size%rows != 0 || !slices.Equal(shape[:axis], double[:axis]) {
			return nil
		}
		for k := size / rows; k > 0; k-- {
			if size/rows%k == 0 {
				candidates = append(candidates, stride(k*inner))
			}
		}
		break
	}
	return candidates
}

// powersOf returns, for each term of a scalar loss, the exponent p with which the term grows as nᵖ when the batch's
// rows are repeated n times. double is a build with twice as many rows as d.
func powersOf(d, double *description) ([]int, error) {
	if d.cost == nil {
		return nil, nil
	}
	before, after := d.termSizes(d.rows), double.termSizes(d.rows)
	if before == nil || after == nil {
		return nil, errors.New("Net.Losses is a scalar that can't be computed for test inputs, so it can't be split" +
			" by row: return one loss per row")
	}
	powers := make([]int, len(d.terms))
	for i, t := range d.terms {
		var power float64
		for k := range before[i] {
			growth := math.Log2(after[i][k] / before[i][k])
			if math.IsNaN(growth) || math.IsInf(growth, 0) { // the test inputs gave 0 or NaN, so use the shapes instead
				growth = math.Log2(float64(double.terms[i].part(k).Shape().TotalSize() / t.part(k).Shape().TotalSize()))
			}
			if k > 0 && t.factors[k-1].divide {
				growth = -growth
			}
			power += growth
		}
		powers[i] = int(math.Round(power))
		if !alike(power, float64(powers[i]), 0.01) {
			return nil, fmt.Errorf("Net.Losses depends on the batch size differently from a mean or a sum: "+
				"divide by the number of rows itself, %s", orOwnLoop)
		}
	}
	return powers, nil
}

// part returns the k-th node of a loss term. Node 0 is the tensor that the term sums, and the following nodes are
// its scalar factors.
func (t *summand) part(k int) *G.Node {
	if k == 0 {
		return t.summed
	}
	return t.factors[k-1].node
}

// termSizes evaluates a scalar loss on a test batch, in which row r holds test sample r % period. For each term of
// the loss, it returns the L1 norm of the summed tensor, followed by that of each scalar factor. It returns nil if
// the values can't be computed.
func (d *description) termSizes(period int) [][]float64 {
	var parts G.Nodes
	for _, t := range d.terms {
		for k := range 1 + len(t.factors) {
			parts = append(parts, t.part(k))
		}
	}
	p := d.newProbe(parts, period)
	if p == nil {
		return nil
	}
	defer p.close()
	values := p.run(-1, 0)
	if values == nil {
		return nil
	}
	sizes := make([][]float64, len(d.terms))
	for i, t := range d.terms {
		for k := range 1 + len(t.factors) {
			var sum float64
			for _, v := range values[t.part(k)] {
				sum += math.Abs(float64(v))
			}
			sizes[i] = append(sizes[i], sum)
		}
	}
	return sizes
}
