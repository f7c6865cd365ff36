package worker

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// A Cut describes the shard of a tensor that a rank holds. Its field Whole is the shape of the full tensor. That
// tensor is divided along dimension Axis into a number of equal blocks (Blocks), and the rank holds indices [From,
// To) of each block. The zero Cut means that the tensor is replicated. The method Take copies a shard out of a full
// tensor, and Put copies it back.
type Cut = cut.Cut

// Name prefixes of the tensors for optimizer state, averaged weights and best weights. The model's own tensors have
// no prefix.
const (
	optimizerPrefix = "optimizer."
	averagePrefix   = "extra.average."
	bestPrefix      = "extra.best."
)

// A shardHolder is a partitioning (a way of distributing the state) in which ranks hold shards of tensors.
// Checkpoints and Session.Trained reassemble the full tensors.
type shardHolder interface {
	partitioning
	// parts returns all tensors that this rank holds, with at most one shard per tensor. The result stays the same
	// for as long as the job's set of ranks does.
	parts(st *State) ([]checkpoint.Part, error)
}

// inParts reports whether ranks hold different shards of the state.
func (st *State) inParts() bool {
	_, cuts := st.held.(shardHolder)
	return cuts || st.Split > 1 || st.Stages > 1
}

// parts returns this rank's shards of a partitioned state. They alias the live memory.
func (st *State) parts() ([]checkpoint.Part, error) {
	if h, ok := st.held.(shardHolder); ok {
		return h.parts(st)
	}
	var cuts []Cut
	if m, ok := st.Model.(interface{ Cuts() []Cut }); ok {
		cuts = m.Cuts()
	}
	return withCuts(st.all, st.model, cuts), nil
}

// withCuts pairs each of the state's tensors (all) with the Cut that describes its shard. cuts[i] is the Cut of
// model[i], and model tensors beyond the end of cuts are replicated. Optimizer moments, averaged weights and best
// weights get the Cut of their parameter.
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

// owners finds the model tensor that a state tensor, such as an optimizer moment or an averaged weight, belongs to.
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

// of returns the index of the model tensor that t belongs to. That tensor has t's shape, and its name is a suffix
// of t's name. If several match, the longest name wins. The result is -1 if none matches, and for tensors that the
// program added to State.Extra.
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
