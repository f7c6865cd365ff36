package graph

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// probe computes some nodes of a graph for test inputs, in evaluation mode. By changing one row and watching the
// others, it finds dependencies between rows whatever operator causes them.
type probe struct {
	d       *description
	wanted  G.Nodes
	pass    model.Pass
	indices []worker.Index
	period  int  // the test batch repeats after this many rows
	whole   bool // all inputs get 0 or 1
}

// newProbe returns a probe that computes the wanted nodes for a test batch, in which row r holds test sample r %
// period. It returns nil if the nodes can't be computed for test inputs.
func (d *description) newProbe(wanted G.Nodes, period int) *probe {
	l := newSchedule()
	if err := l.WantAll(wanted...); err != nil {
		return nil
	}
	pass, err := plan(l, d.memory, program.CPU{})
	if err != nil {
		return nil
	}
	p := &probe{d: d, wanted: wanted, pass: pass, indices: indicesOf(ancestors(wanted...), d.Inputs), period: period}
	if p.run(-1, 0) != nil {
		return p
	}
	p.whole = true // some input is used as an index
	if p.run(-1, 0) != nil {
		return p
	}
	p.close()
	return nil
}

// close frees the probe's pass, and resets the graph's inputs to 0 and its row mask to 1.
func (p *probe) close() {
	for _, n := range p.d.Inputs {
		clear(p.d.memory[n])
	}
	for i := range p.d.rows {
		p.d.memory[p.d.mask][i] = 1
	}
	_ = p.pass.Close() // a pass on the CPU has nothing to release
}

// run computes the probe's nodes for the test batch, or returns nil if an operator fails. The given row is masked
// as padding, unless it is -1. If direction is 1 or -1, that row's inputs are also changed: they become those of
// the next test sample, plus or minus a random perturbation.
func (p *probe) run(row int, direction float32) map[*G.Node][]float32 {
	d := p.d
	for r := range d.rows {
		d.memory[d.mask][r] = 1
		if r == row {
			d.memory[d.mask][r] = 0
		}
		for i, n := range d.Inputs {
			width := len(d.memory[n]) / d.rows
			if r == row && direction != 0 {
				p.fill(d.memory[n][r*width:][:width], i, (r+1)%p.period, direction)
			} else {
				p.fill(d.memory[n][r*width:][:width], i, r%p.period, 0)
			}
		}
	}
	if err := p.pass.Run(op.Draw{}, nil); err != nil {
		return nil
	}
	values := make(map[*G.Node][]float32)
	for i, n := range p.wanted {
		data, _ := p.pass.Read(i) // a program has no error here
		values[n] = slices.Clone(data)
	}
	return values
}

// fill writes the pseudo-random values of one test sample for the given input. The values are between 0 and 1, or
// exactly 0 or 1 if the input holds indices. A direction of 1 or -1 adds or subtracts a random perturbation.
func (p *probe) fill(to []float32, input, sample int, direction float32) {
	random := rand.New(rand.NewPCG(uint64(input), uint64(sample)))
	for i := range to {
		value, shift := 0.35+0.3*random.Float32(), 0.6*random.Float32()-0.3
		switch below := p.indices[input].Below; {
		case below == 1:
			to[i] = 0
		case below == 0 && !p.whole:
			to[i] = value + direction*shift
		case direction == 0 && value < 0.5, direction*shift < 0:
			to[i] = 0
		default:
			to[i] = 1
		}
	}
}

// influence returns, for each of the probe's nodes, which of its elements change when the given row of the inputs
// changes.
func (p *probe) influence(row int) map[*G.Node][]bool {
	const tolerance = 2e-5 // leaves room for rounding, as where a softmax subtracts the largest value of the batch
	changed := make(map[*G.Node][]bool)
	before := p.run(row, 0)
	for _, direction := range []float32{1, -1} {
		after := p.run(row, direction)
		for n, values := range before {
			if changed[n] == nil {
				changed[n] = make([]bool, len(values))
			}
			limit := tolerance * largest(values)
			for i, v := range after[n] {
				changed[n][i] = changed[n][i] || !alike(float64(v), float64(values[i]), limit)
			}
		}
	}
	return changed
}

// alike reports whether a and b differ by at most limit, or are both NaN.
func alike(a, b, limit float64) bool {
	return a == b || math.Abs(a-b) <= limit || math.IsNaN(a) && math.IsNaN(b)
}

// largest returns the largest finite magnitude among the values.
func largest(values []float32) (most float64) {
	for _, v := range values {
		if size := math.Abs(float64(v)); size > most && !math.IsInf(size, 0) {
			most = size
		}
	}
	return most
}

// perturbWeights temporarily changes weights that are so small that they would hide how the outputs depend on the
// inputs. It returns a function that restores them. Small parameters are scaled up by a power of two, which can be
// undone exactly. Tensors that are all 0 or unset get random values.
func (d *description) perturbWeights() (restore func()) {
	var undo []func()
	random := rand.New(rand.NewPCG(1, 2))
	for i, n := range slices.Concat(d.Params, d.States) {
		data, trained := d.memory[n], i < len(d.Params)
		usual := 1 / math.Sqrt(float64(slices.Max(append(n.Shape(), 1))))
		most := largest(data)
		unlikeFirst := func(v float32) bool { return math.Float32bits(v) != math.Float32bits(data[0]) }
		switch {
		case n.Dtype() != tensor.Float32:
		case most == 0 && !slices.ContainsFunc(data, unlikeFirst):
			was := data[0]
			for j := range data {
				data[j] = 0.5 + random.Float32()/2
				if trained && len(data) > 1 {
					data[j] = float32(usual * random.NormFloat64())
				}
			}
			undo = append(undo, func() {
				for j := range data {
					data[j] = was
				}
			})
		case trained && most > 1e-20 && most < usual/2:
			by := float32(math.Exp2(math.Ceil(math.Log2(usual / most))))
			scale := func(by float32) {
				for j := range data {
					data[j] *= by
				}
			}
			scale(by)
			undo = append(undo, func() { scale(1 / by) })
		}
	}
	return func() {
		for _, f := range undo {
			f()
		}
	}
}

// rowCheck is a node for checkRowsApart to check: each of its elements must depend on only one row of the batch.
// The field candidates lists the ways in which the elements may be assigned to rows (see stride).
type rowCheck struct {
	node       *G.Node
	label      string
	candidates []stride
}

// checkRowsApart checks that each element of the given nodes depends on only one row of the batch. It returns each
// node's stride, the number of consecutive elements that belong to one row.
//
// There are two exceptions. An element may depend on other rows if masking those rows as padding removes the
// dependency. A node is also accepted if it depends on an op.AllSum, which sums over all ranks.
func (d *description) checkRowsApart(checks []rowCheck) (map[*G.Node]stride, error) {
	var wanted G.Nodes
	for _, c := range checks {
		wanted = append(wanted, c.node)
	}
	var first, last map[*G.Node][]bool
	if p := d.newProbe(wanted, d.rows); p != nil {
		first, last = p.influence(0), p.influence(d.rows-1)
		p.close()
	}
	within := func(changed []bool, s stride, row int) bool {
		for i, c := range changed {
			if c && i/int(s)%d.rows != row {
				return false
			}
		}
		return true
	}
	strides := make(map[*G.Node]stride)
	for _, c := range checks {
		i := slices.IndexFunc(c.candidates, func(s stride) bool {
			return within(first[c.node], s, 0) && within(last[c.node], s, d.rows-1)
		})
		if i < 0 && !slices.ContainsFunc(ancestors(c.node), sumsOverRanks) && d.repeatable(c.node) {
			return nil, fmt.Errorf("%s depends on other rows of the batch%s, so the result would change with the number "+
				"of ranks: use G.BatchNorm or graph.Mask with op.AllSum, %s", c.label, d.blame(c.node), orOwnLoop)
		}
		strides[c.node] = c.candidates[max(i, 0)]
	}
	return strides, nil
}

// repeatable reports whether n computes the same values twice for the same inputs. If a custom operator is random
// or stateful, a changed value is no evidence that rows depend on each other.
func (d *description) repeatable(n *G.Node) bool {
	p := d.newProbe(G.Nodes{n}, d.rows)
	if p == nil {
		return true
	}
	defer p.close()
	same := func(a, b float32) bool { return alike(float64(a), float64(b), 0) }
	return slices.EqualFunc(p.run(-1, 0)[n], p.run(-1, 0)[n], same)
}

// sumsOverRanks reports whether n is an op.AllSum other than that of a batch norm.
func sumsOverRanks(n *G.Node) bool {
	is := func(n *G.Node, o op.Op) bool {
		a, ok := n.Op().(*opAdapter)
		return ok && a.Op == o
	}
	return is(n, op.AllSum{}) && !is(childrenOf(n)[0], op.BatchMoments{})
}

// blame returns a phrase that names the first operator on the way to root that combines two rows. It returns "" if
// rows are only rearranged.
func (d *description) blame(root *G.Node) string {
	computed := slices.DeleteFunc(ancestors(root), func(n *G.Node) bool { return len(childrenOf(n)) == 0 })
	p := d.newProbe(computed, d.rows)
	if p == nil {
		return ""
	}
	defer p.close()
	first, last := p.influence(0), p.influence(d.rows-1)
	for _, n := range computed {
		for i, changed := range first[n] {
			if changed && last[n] != nil && last[n][i] {
				return " through " + callOf(n)
			}
		}
	}
	return ""
}

// binaryCalls maps the signs of gorgonia's binary operators to the functions that create them.
var binaryCalls = map[string]string{"+": "Add", "-": "Sub", "*": "HadamardProd", "/": "Div", "^": "Pow"}

// callOf returns the name of the function that created n.
func callOf(n *G.Node) string {
	f := functionOf(n)
	switch {
	case typeOf(n) == "sumOp":
		return "G.Sum or G.Mean"
	case f == "ln":
		return "G.Log"
	case binaryCalls[f] != "":
		return "G." + binaryCalls[f]
	case typeOf(n) == "elemUnaryOp":
		return "G." + strings.ToUpper(f[:1]) + f[1:]
	case stock[typeOf(n)].call != "":
		return stock[typeOf(n)].call
	}
	return fallback{n}.String()
}
