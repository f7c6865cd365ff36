package shardstore

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Trainable returns each parameter that this rank computes with or updates, once, and the optimizer state of its
// shards. It leaves out table rows, which other ranks look up in host memory.
func (s *Store) Trainable() (params, moments []tensor.Tensor) {
	for i, w := range s.Model[:s.Module().Params] {
		if s.Module().Tensors[i].Rule != mesh.ShardParameters {
			params = append(params, w.Tensor(Trained))
		}
	}
	for _, shard := range s.held {
		if shard.IsRows() {
			continue
		}
		if !shard.inModel {
			params = append(params, shard.params...)
		}
		moments = append(moments, shard.Moments...)
	}
	return params, moments
}

// LargestGradient returns the number of elements in the largest dense gradient that Update applies.
func (s *Store) LargestGradient() (n int) {
	for _, shard := range s.held {
		for _, i := range shard.indices {
			if t := s.Layout.Modules[shard.Coordinate].Tensors[i]; !t.Sparse {
				n = max(n, t.Len)
			}
		}
	}
	return n
}

// RunOn makes the optimizers of the held shards execute their updates on u.
func (s *Store) RunOn(u optim.Unit) {
	for _, shard := range s.held {
		if shard.optimizer.RunOn != nil {
			shard.optimizer.RunOn(u)
		}
	}
}
