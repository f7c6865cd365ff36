package dist

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/inside"
	G "gorgonia.org/gorgonia"
)

// graphs returns the graphs that the variables are in.
func (st *state) graphs() (graphs []*G.ExprGraph) {
	for _, v := range st.variables {
		if v.bound() && !slices.Contains(graphs, v.graph) {
			graphs = append(graphs, v.graph)
		}
	}
	return graphs
}

// adoptOperators finds the stateful gorgonia operators in the variables' graphs. It registers the running
// statistics of each batch norm, and gives each dropout a random generator that state.seed controls.
func (st *state) adoptOperators() {
	for _, g := range st.graphs() {
		for _, n := range g.AllNodes() {
			op := n.Op()
			if op == nil || reflect.TypeOf(op).Kind() != reflect.Pointer || st.operators[op] {
				continue
			}
			source := new(rand.PCG)
			if norm, ok := op.(*G.BatchNormOp); ok {
				mean, variance := norm.Stats()
				st.statistics = append(st.statistics,
					st.add("batchnorm.running_mean", mean.Shape(), vector(mean)).Data,
					st.add("batchnorm.running_var", variance.Shape(), vector(variance)).Data)
			} else if inside.DrawDropout(op, rand.New(source).Float64) {
				st.dropouts = append(st.dropouts, source)
			} else {
				continue
			}
			if st.operators == nil {
				st.operators = map[G.Op]bool{}
			}
			st.operators[op] = true
		}
	}
}

// seed makes the dropout masks and the compiled random nodes of the next pass depend on key only.
func (st *state) seed(key uint64) {
	st.noise.Seed(key, mix(math.MaxUint64))
	for i, source := range st.dropouts {
		source.Seed(key, mix(uint64(i)+1))
	}
}
