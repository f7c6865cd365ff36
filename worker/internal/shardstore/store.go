// Package shardstore keeps the shards of the training state that one rank holds. It updates them, sends them to
// other ranks as package mesh decides, and describes them to checkpoints.
//
// The model's own memory serves as the memory of those shards that the rank also computes with. All other shards,
// such as backups, sharded parameters and table rows, have memory of their own.
package shardstore

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/badinput"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Config holds the settings that all shards share.
type Config struct {
	Average, Best bool // the versions to keep besides Trained
	// NewOptimizer initializes an optimizer for the parameters of a shard, and returns it with its state.
	NewOptimizer func(k mesh.Key, params []tensor.Tensor) (Optimizer, []tensor.Tensor, error)
}

// A Store holds a rank's shards. All of them are at the same step.
type Store struct {
	Config
	Layout     *mesh.Layout
	Coordinate int // of the model; mesh.None while the store has no model
	// Model holds the model's parameters and buffers. Those with the rule ShardParameters have no values once
	// Release has been called.
	Model []*Weight
	// Replica is the shard of the model's replicated tensors. Its memory exists even while it is not held.
	Replica *Shard

	held     []*Shard
	released bool
}

// New returns a store that has no model and no shards.
func New(c Config) *Store { return &Store{Config: c, Coordinate: mesh.None} }

// Module returns the description of the tensors in this rank's part of the model.
func (s *Store) Module() *mesh.Module { return &s.Layout.Modules[s.Coordinate] }

// SetModel attaches this rank's model to the store. The arguments are the model's mesh coordinate (its pipeline
// stage and tensor-parallel shard) and its tensors. cuts[i] is the position of tensors[i] in the full tensor, and
// may be missing for a tensor that is not split. Shards of that coordinate that the store already holds are moved
// into the model's memory.
func (s *Store) SetModel(l *mesh.Layout, coordinate int, tensors []tensor.Tensor, cuts []cut.Cut) (err error) {
	s.Layout, s.Coordinate, s.Model, s.Replica, s.released = l, coordinate, nil, nil, false
	for i, t := range s.Module().Tensors {
		w := &Weight{Name: t.Name, Shape: t.Shape, bound: t.Bound}
		if i < len(cuts) {
			w.Cut = cuts[i]
		}
		w.Versions[Trained] = tensors[i].Data
		if t.Rule != mesh.ShardParameters {
			s.addVersions(w)
		}
		s.Model = append(s.Model, w)
	}
	for _, shard := range s.held {
		if !s.inModel(shard.Key) {
			continue
		}
		weights := s.modelWeights(shard.indices)
		for i, w := range weights {
			w.copy(shard.Weights[i])
		}
		shard.setWeights(weights, true)
	}
	replica := s.Find(mesh.ReplicaKey(coordinate))
	if replica == nil {
		replica, err = s.blank(mesh.ReplicaKey(coordinate))
	}
	s.Replica = replica
	return err
}

// DetachModel copies the shards that live in the model's memory into memory of their own, because no other rank may
// have them. The model can then switch to another pipeline stage or tensor-parallel shard.
func (s *Store) DetachModel() {
	for _, shard := range s.held {
		if !shard.inModel {
			continue
		}
		for _, w := range shard.Weights {
			v := &w.Versions[Trained]
			v.Bytes = append(Aligned(len(v.Bytes))[:0], v.Bytes...)
			if w.bound {
				s.addVersions(w)
			}
		}
		shard.setWeights(shard.Weights, false)
	}
	s.Coordinate, s.Model, s.Replica = mesh.None, nil, nil
}

// addVersions allocates the moving average and the best-so-far copy of w, if the store is configured to keep them.
func (s *Store) addVersions(w *Weight) {
	for v, kept := range [versions]bool{Average: s.Average, Best: s.Best} {
		if !kept {
			continue
		}
		w.Versions[v] = w.Versions[Trained]
		if !w.bound {
			w.Versions[v].Bytes = Aligned(len(w.Versions[Trained].Bytes))
		}
	}
}

func (w *Weight) copy(from *Weight) {
	for v := range versions {
		copy(w.Versions[v].Bytes, from.Versions[v].Bytes)
	}
}

// inModel reports whether a shard lives in the model's memory.
func (s *Store) inModel(k mesh.Key) bool {
	return !k.IsRows() && k.Coordinate == s.Coordinate && (k.IsReplica() || s.Module().Tensors[k.Index].Rule != mesh.ShardParameters)
}

func (s *Store) modelWeights(indices []int) []*Weight {
	weights := make([]*Weight, len(indices))
	for k, i := range indices {
		weights[k] = s.Model[i]
	}
	return weights
}

// newWeight allocates all versions of a weight, with the value 0.
func (s *Store) newWeight(t mesh.Tensor, c cut.Cut) *Weight {
	w := &Weight{Name: t.Name, Shape: t.Shape, Cut: c, bound: t.Bound}
	w.Versions[Trained] = kernels.Vector{Type: t.Type, Bytes: Aligned(t.Type.Bytes(t.Len))}
	s.addVersions(w)
	return w
}

// blank returns an unfilled shard for the key k, without adding it to the store. Its optimizer is new, and its
// weights have no meaningful values unless they live in the model's memory.
func (s *Store) blank(k mesh.Key) (*Shard, error) {
	if s.Replica != nil && k == s.Replica.Key {
		return s.Replica, nil
	}
	shard := &Shard{Key: k}
	var weights []*Weight
	if k.IsRows() {
		t := s.Layout.Tables[k.Index]
		c := cut.Cut{Whole: []int{t.Rows, t.Width}, From: k.From, To: k.To}
		weights = []*Weight{s.newWeight(mesh.Tensor{Name: t.Name, Shape: c.Shape(), Type: kernels.Float32, Len: (k.To - k.From) * t.Width}, c)}
		shard.params, shard.Grads, shard.Rows = make([]tensor.Tensor, 1), make([]tensor.Tensor, 1), []*tensor.Rows{{Width: t.Width}}
	} else {
		weights = s.moduleWeights(shard)
	}
	shard.setWeights(weights, s.inModel(k))
	if len(shard.params) == 0 {
		return shard, nil
	}
	var err error
	if shard.optimizer, shard.Moments, err = s.NewOptimizer(k, shard.params); err != nil {
		return nil, err
	}
	return shard, shard.checkRows()
}

// moduleWeights records which of the model's parameters and buffers belong to a new shard, and returns their
// weights. These use the model's memory if the shard lives there, and new memory otherwise.
func (s *Store) moduleWeights(shard *Shard) (weights []*Weight) {
	module := &s.Layout.Modules[shard.Coordinate]
	for i, t := range module.Tensors {
		if i != shard.Index && !(shard.IsReplica() && t.Rule == mesh.Replicate) {
			continue
		}
		shard.indices = append(shard.indices, i)
		if i < module.Params {
			shard.params = append(shard.params, tensor.Tensor{})
		}
		if s.inModel(shard.Key) {
			weights = append(weights, s.Model[i])
		} else {
			weights = append(weights, s.newWeight(t, cut.Cut{}))
		}
	}
	return weights
}

// checkRows rejects optimizer state that belongs to a table but cannot be divided by row.
func (s *Shard) checkRows() error {
	for _, t := range s.Moments {
		if w := s.Weights[0]; s.IsRows() && !slices.Equal(t.Shape, w.Shape) && strings.HasSuffix(t.Name, "."+w.Name) {
			return badinput.Mark(fmt.Errorf("the optimizer keeps %s, which is not in the shape of its table and can't be divided: "+
				"use another optimizer, or an Embedding that is not Divided", t.Name))
		}
	}
	return nil
}

// Find returns the held shard with the given key, or nil.
func (s *Store) Find(k mesh.Key) *Shard {
	if i := slices.IndexFunc(s.held, func(shard *Shard) bool { return shard.Key == k }); i >= 0 {
		return s.held[i]
	}
	return nil
}

// Keys returns the keys of the held shards.
func (s *Store) Keys() []mesh.Key {
	keys := make([]mesh.Key, len(s.held))
	for i, shard := range s.held {
		keys[i] = shard.Key
	}
	return keys
}

// Create adds blank shards to the store. The caller must fill them, from a checkpoint or with initial values.
func (s *Store) Create(keys ...mesh.Key) error {
	for _, k := range keys {
		shard, err := s.blank(k)
		if err != nil {
			return err
		}
		s.held = append(s.held, shard)
	}
	return nil
}

// Keep drops all shards except the given ones, and puts those in the given order.
func (s *Store) Keep(keys []mesh.Key) {
	var kept []*Shard
	for _, k := range keys {
		if shard := s.Find(k); shard != nil {
			kept = append(kept, shard)
		}
	}
	s.held = kept
}

// Release returns the model's own memory for FSDP-sharded parameters (mesh.ShardParameters) to the operating
// system.
func (s *Store) Release() {
	bytes := 0
	for _, i := range s.Module().With(mesh.ShardParameters) {
		values := s.Model[i].Versions[Trained].Bytes
		bytes += len(values)
		if !s.released {
			discard(values)
		}
	}
	s.released = s.released || bytes > 0
	const worthACollection = 4 << 20
	if bytes >= worthACollection {
		debug.FreeOSMemory() // frees dropped shards; steps allocate too little to trigger a collection
	}
}

// Released reports whether Release has destroyed initial values of the model.
func (s *Store) Released() bool { return s.released }

// Tensors returns the model's tensors with the values of version v (trained, averaged or best). FSDP-sharded
// parameters have no data.
func (s *Store) Tensors(v Version) []tensor.Tensor {
	all := make([]tensor.Tensor, len(s.Model))
	for i, w := range s.Model {
		all[i] = w.Tensor(v)
		if s.Module().Tensors[i].Rule == mesh.ShardParameters {
			all[i].Data.Bytes = nil
		}
	}
	return all
}

// Replicated returns version v of the model's tensors that all data-parallel peers have, with the names that
// checkpoints use. These are all tensors except FSDP-sharded parameters. They include parameters of which only the
// optimizer state is sharded.
func (s *Store) Replicated(v Version) []tensor.Tensor {
	var weights []*Weight
	for i, w := range s.Model {
		if s.Module().Tensors[i].Rule != mesh.ShardParameters {
			weights = append(weights, w)
		}
	}
	return named(weights, v)
}

// Relocate replaces the memory of each parameter that the ranks of a host share (mesh.PerHost) with the slice that
// move returns for it.
func (s *Store) Relocate(move func([]float32) []float32) {
	for _, i := range s.Module().With(mesh.PerHost) {
		for v, values := range s.Model[i].Versions {
			if values.Type != 0 {
				s.Model[i].Versions[v] = kernels.Of(move(kernels.As[float32](values)))
			}
		}
	}
}

// Held returns the tensors of all held shards.
func (s *Store) Held() (all []tensor.Tensor) {
	for _, shard := range s.held {
		all = append(all, shard.Tensors()...)
	}
	return all
}
