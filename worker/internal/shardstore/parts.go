package shardstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/badinput"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// primary returns the shards that this rank saves in checkpoints and loads from them: those of its own pipeline
// stage and tensor-parallel shard, and the first range of rows that it holds of each embedding table.
func (s *Store) primary() []*Shard {
	var shards []*Shard
	tables := map[int]bool{}
	for _, shard := range s.held {
		switch {
		case shard.IsRows() && !tables[shard.Index]:
			tables[shard.Index] = true
			shards = append(shards, shard)
		case !shard.IsRows() && shard.Coordinate == s.Coordinate:
			shards = append(shards, shard)
		}
	}
	return shards
}

// Parts returns this rank's tensors for a checkpoint, with their positions in the full tensors. They alias the
// shards' memory. Optimizer counters have the same name and value in all shards, and are listed once.
//
// The error reports optimizer state that a checkpoint cannot store. The parts are complete even then.
func (s *Store) Parts() (parts []checkpoint.Part, err error) {
	seen := map[string]bool{}
	for _, shard := range s.primary() {
		index := map[string]int{}
		for k, w := range shard.Weights {
			index[w.Name] = k
		}
		for _, t := range shard.Tensors() {
			if seen[t.Name] {
				continue
			}
			seen[t.Name] = true
			c, ok := s.cutOf(shard, index, t)
			if !ok && s.Layout.Size() > 1 && t.Data.Len() > 1 {
				err = badinput.Mark(fmt.Errorf("cannot checkpoint a partitioned model: optimizer tensor %s matches no parameter: "+
					"give it the shape of its parameter, and a name that ends with the parameter's name", strings.TrimPrefix(t.Name, OptimizerPrefix)))
			}
			parts = append(parts, checkpoint.Part{Tensor: checkpoint.Tensor(t), Cut: c})
		}
	}
	return parts, err
}

// cutOf returns the Cut of the weight that one of a shard's tensors belongs to. That weight has the same shape as t,
// and its name is the longest suffix of t's name. index maps the names of the shard's weights to their positions.
func (s *Store) cutOf(shard *Shard, index map[string]int, t tensor.Tensor) (c cut.Cut, ok bool) {
	for name, more := t.Name, true; more; _, name, more = strings.Cut(name, ".") {
		k, ok := index[name]
		switch {
		case !ok || !slices.Equal(shard.Weights[k].Shape, t.Shape):
		case shard.IsRows():
			return shard.Weights[k].Cut, true
		default:
			return s.Model[shard.indices[k]].Cut, true
		}
	}
	return cut.Cut{}, false
}

// CopyCounters completes the loading of a checkpoint. A checkpoint stores each optimizer counter, such as a step
// count, only once (see Parts). CopyCounters copies the loaded value to the counters of the same name in the other
// shards.
func (s *Store) CopyCounters() {
	first := map[string][]byte{}
	for _, shard := range s.primary() {
		for _, t := range shard.Moments {
			if values, seen := first[t.Name]; seen {
				copy(t.Data.Bytes, values)
			} else {
				first[t.Name] = t.Data.Bytes
			}
		}
	}
}

// IsWeight reports whether name is the checkpoint name of a parameter, a buffer or an embedding table. It is false
// for optimizer state, and for the averaged and best copies of the weights.
func (s *Store) IsWeight(name string) bool {
	return s.Module().Find(name) >= 0 || slices.ContainsFunc(s.Layout.Tables, func(t mesh.Table) bool { return t.Name == name })
}
