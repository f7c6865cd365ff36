package worker

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Cut says which of a whole tensor a rank has. The axis Axis of the shape Whole is Blocks equal blocks,
// and the rank has the rows From to To of each. The zero Cut is a tensor that all parts have alike.
// Take copies a part out of a whole tensor, and Put copies it back.
type Cut = cut.Cut

// What the names of a state's tensors begin with, unless they are the model's own.
const (
	optimizerPrefix = "optimizer."
	averagePrefix   = "extra.average."
	bestPrefix      = "extra.best."
)

// cutHolding is a holding whose ranks have cuts of tensors, which checkpoints and Trained put together.
type cutHolding interface {
	holding
	// parts is all that this rank holds, one cut of a tensor at most. It does not change in a generation.
	parts(st *State) ([]checkpoint.Part, error)
}

// inParts reports whether ranks hold different cuts of the state.
func (st *State) inParts() bool {
	_, cuts := st.held.(cutHolding)
	return cuts || st.Split > 1 || st.Stages > 1
}

// parts is what this rank holds of such a state, aliasing the live memory.
func (st *State) parts() ([]checkpoint.Part, error) {
	if h, ok := st.held.(cutHolding); ok {
		return h.parts(st)
	}
	var cuts []Cut
	if m, ok := st.Model.(interface{ Cuts() []Cut }); ok {
		cuts = m.Cuts()
	}
	return withCuts(st.all, st.model, cuts), nil
}

// withCuts gives the model's tensors their cuts, and moments, averages and best weights those of their
// parameters. Cuts that are left out at the end are zero.
func withCuts(all, model []Tensor, cuts []Cut) []checkpoint.Part {
	owners, parts := ownersOf(model), make([]checkpoint.Part, len(all))
	for i, t := range all {
		parts[i].Tensor = checkpoint.Tensor(t)
		if k := owners.of(t); k >= 0 && k < len(cuts) {
			parts[i].Cut = cuts[k]
		}
	}
	return parts
}

// owners finds the model's tensor that another one goes with.
type owners struct {
	model []Tensor
	index map[string]int
}

func ownersOf(model []Tensor) owners {
	o := owners{model, make(map[string]int, len(model))}
	for i, t := range model {
		o.index[t.Name] = i
	}
	return o
}

// of is the tensor of t's shape with the longest name that t's ends in; -1 for none, and for the program's Extra.
func (o owners) of(t Tensor) int {
	follows := slices.ContainsFunc([]string{optimizerPrefix, averagePrefix, bestPrefix}, func(p string) bool { return strings.HasPrefix(t.Name, p) })
	for name, more := t.Name, true; more; more = more && follows {
		if i, ok := o.index[name]; ok && slices.Equal(o.model[i].Shape, t.Shape) {
			return i
		}
		_, name, more = strings.Cut(name, ".")
	}
	return -1
}
