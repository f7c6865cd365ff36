package shardstore

import (
	"iter"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// BindGradients tells the store where a step leaves the summed gradients of the model's parameters: in grads[i], or
// in rows[i] if that is not nil. rows may be nil. Shards that do not live in the model's memory get their own
// buffers instead.
func (s *Store) BindGradients(grads []tensor.Tensor, rows []*tensor.Rows) {
	for _, shard := range s.held {
		shard.buffers = nil
		if shard.IsRows() || shard.ownsGrads && !shard.inModel {
			continue
		}
		shard.Grads, shard.Rows, shard.ownsGrads = make([]tensor.Tensor, len(shard.params)), nil, !shard.inModel
		for k, p := range shard.params {
			i := shard.indices[k]
			sparse := s.Layout.Modules[shard.Coordinate].Tensors[i].Sparse
			if sparse && shard.Rows == nil {
				shard.Rows = make([]*tensor.Rows, len(shard.params))
			}
			shard.Grads[k] = tensor.Tensor{Name: p.Name, Shape: p.Shape}
			switch {
			case sparse && shard.inModel:
				shard.Rows[k] = rows[i]
			case sparse:
				shard.Rows[k] = &tensor.Rows{Width: p.Shape[1]}
			case shard.inModel:
				shard.Grads[k] = grads[i]
			default:
				shard.Grads[k].Data = kernels.Of(make([]float32, p.Data.Len()))
			}
		}
	}
}

// Update applies the summed gradients, multiplied by factor, to all held shards. It needs no other rank.
func (s *Store) Update(rate, factor float64) error {
	for _, shard := range s.held {
		if shard.optimizer.Step != nil {
			if err := shard.optimizer.Step(rate, factor, shard.params, shard.Grads, shard.Rows); err != nil {
				return err
			}
		}
		next := shard.buffers
		for _, w := range shard.Weights[len(shard.params):] {
			next = next[copy(w.Versions[Trained].Bytes, next):]
		}
	}
	return nil
}

// CopyBound copies the buffers that the user's program sets itself, such as with gorgonia.Let, from the model into
// the backups that this rank keeps for other ranks. The program sets the same values on all ranks, and no training
// step updates them.
func (s *Store) CopyBound() {
	for _, from := range s.Model {
		for i := 0; from.bound && from.Cut.IsZero() && i < len(s.held); i++ {
			for _, to := range s.held[i].Weights {
				if to != from && to.Name == from.Name {
					to.copy(from)
				}
			}
		}
	}
}

// private yields each weight that this rank has in its own memory, once.
func (s *Store) private() iter.Seq[*Weight] {
	return func(yield func(*Weight) bool) {
		for i, w := range s.Model {
			if rule := s.Module().Tensors[i].Rule; rule != mesh.ShardParameters && rule != mesh.PerHost && !w.bound && !yield(w) {
				return
			}
		}
		for _, shard := range s.held {
			for _, w := range shard.Weights {
				if !shard.inModel && !w.bound && !yield(w) {
					return
				}
			}
		}
	}
}

// UpdateAverage moves the averaged weights toward the trained weights by the fraction share.
func (s *Store) UpdateAverage(share float32) {
	for w := range s.private() {
		if now := w.Versions[Trained]; now.Type == kernels.Float32 {
			Approach(kernels.As[float32](w.Versions[Average]), kernels.As[float32](now), share)
		} else {
			copy(w.Versions[Average].Bytes, now.Bytes)
		}
	}
}

// Approach moves mean toward now by the fraction share.
func Approach(mean, now []float32, share float32) {
	for j, x := range now {
		mean[j] += float32(share * (x - mean[j])) // the conversion prevents a fused multiply-add
	}
}

// KeepBest saves the given version of the weights (trained or averaged) as the best weights so far.
func (s *Store) KeepBest(from Version) {
	for w := range s.private() {
		copy(w.Versions[Best].Bytes, w.Versions[from].Bytes)
	}
}

// Swap exchanges a with the beginning of b.
func Swap(a, b []byte) {
	var between [4096]byte
	for len(a) > 0 {
		n := copy(between[:], a)
		copy(a, b[:n])
		copy(b, between[:n])
		a, b = a[n:], b[n:]
	}
}
