package worker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/hostshare"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// modelTensors returns the model's parameters, followed by its buffers.
func modelTensors(m Model) []Tensor {
	if o, ok := m.(Observer); ok {
		return slices.Concat(aliasing.Params(m), o.Buffers())
	}
	return aliasing.Params(m)
}

// cuts returns, for each of the model's tensors, the tensor-parallel slice of the full tensor that this rank holds.
// Tensors beyond the end of the list are replicated (see Splittable).
func (st *State) cuts() []Cut {
	if st.coordinates() == 1 {
		return nil
	}
	return st.Model.(Splittable).Cuts()
}

// describeModel validates this rank's part of the model, and returns the names, shapes and types of its tensors,
// and the order in which the backward pass produces their gradients.
func (st *State) describeModel() (mesh.Module, error) {
	m := mesh.Module{Params: len(aliasing.Params(st.Model)), Order: st.Model.BackwardOrder()}
	_, m.Base = st.base()
	if len(m.Order) != m.Params {
		return m, fmt.Errorf("the backward pass produces %d gradients for %d parameters", len(m.Order), m.Params)
	}
	cuts, sparse, bound := st.cuts(), sparseParams(st.Model), st.boundNodes()
	for i, t := range modelTensors(st.Model) {
		d := mesh.Tensor{
			Name: t.Name, Shape: t.Shape, Type: t.Data.Type, Len: t.Data.Len(),
			Split: i < len(cuts) && !cuts[i].IsZero(), Sparse: slices.Contains(sparse, i), Bound: slices.Contains(bound, t.Name),
		}
		switch {
		case i < m.Params && d.Type != kernels.Float32:
			return m, fmt.Errorf("parameter %s is %v; only float32 can be trained", t.Name, d.Type)
		case d.Sparse && !implements[SparseOptimizer](st.Optimizer):
			return m, BadInput(fmt.Errorf("the gradient of %s is sparse, which %T does not support: "+
				"use optimizer.SGD, Adam, AdamW, Muon, RMSProp or AdaGrad, or an Embedding that is not Sparse", t.Name, st.Optimizer))
		}
		m.Tensors = append(m.Tensors, d)
	}
	return m, st.selectMatrices(m.Tensors[:m.Params], cuts)
}

// selectMatrices marks the parameters whose updates the optimizer orthogonalizes, if it is one such as Muon.
func (st *State) selectMatrices(params []mesh.Tensor, cuts []Cut) (err error) {
	o := tensor.MatricesOf(st.Optimizer)
	if o == nil {
		return nil
	}
	var uses tensor.Uses
	if m, ok := st.Model.(weightDescriber); ok {
		if uses, err = m.WeightUses(); err != nil {
			return err
		}
	}
	for i := range params {
		p := &params[i]
		switch {
		case p.Sparse:
		case p.Split:
			if p.Matrix, err = o.Select(p.Name, cuts[i].Whole, uses); p.Matrix != nil {
				p.Matrix.Cut = cuts[i]
			}
		default:
			p.Matrix, err = o.Select(p.Name, p.Shape, uses)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// place decides how each tensor is sharded or replicated over the ranks. The argument modules describes the part of
// the model at each mesh coordinate (a tensor-parallel shard of a pipeline stage).
func (st *State) place(modules []mesh.Module) (*mesh.Layout, error) {
	var tables []mesh.Table
	for _, t := range st.tables {
		tables = append(tables, mesh.Table{Name: t.Name, Rows: t.Rows, Width: t.Width})
	}
	l, err := mesh.Place(st.settings(), modules, tables)
	return l, BadInput(err)
}

// setModel registers the model's tensors in st.store, as the part of the model at the given mesh coordinate (a
// tensor-parallel shard of a pipeline stage). It allocates their optimizer state and their averaged and best
// weights, unless those are sharded.
func (st *State) setModel(l *mesh.Layout, coordinate int) error {
	if err := st.store.SetModel(l, coordinate, internalTensors(modelTensors(st.Model)), st.cuts()); err != nil {
		return err
	}
	st.optimizer = publicTensors(st.store.Replica.Moments)
	if st.ShareState {
		if err := st.shareWithHost(); err != nil {
			return err
		}
	}
	st.listTensors()
	seen := map[string]bool{}
	for _, t := range slices.Concat(st.model, st.all[len(st.store.Replicated(shardstore.Trained)):]) {
		if seen[t.Name] {
			return fmt.Errorf("two tensors are named %s: give each a unique name", t.Name)
		}
		seen[t.Name] = true
	}
	return nil
}

// listTensors rebuilds the lists st.model, st.average, st.best and st.all, after st.store has allocated or moved
// the tensors' memory.
func (st *State) listTensors() {
	st.model, st.average, st.best = publicTensors(st.store.Tensors(shardstore.Trained)), nil, nil
	if st.store.Average {
		st.average = publicTensors(st.store.Tensors(shardstore.Average))
	}
	if st.store.Best {
		st.best = publicTensors(st.store.Tensors(shardstore.Best))
	}
	st.all = slices.Concat(publicTensors(st.store.Replicated(shardstore.Trained)), renamed(shardstore.OptimizerPrefix, st.optimizer), st.common(),
		publicTensors(st.store.Replicated(shardstore.Average)), publicTensors(st.store.Replicated(shardstore.Best)))
}

// newOptimizer initializes an optimizer for params, the parameters of shard k, and returns it with its state
// tensors. State.Optimizer itself is used for the parameters that are replicated on all ranks. Every other shard
// gets a new optimizer with the same settings.
func (st *State) newOptimizer(k mesh.Key, params []tensor.Tensor) (shardstore.Optimizer, []tensor.Tensor, error) {
	o := st.Optimizer
	if !k.IsReplica() || st.coordinates() > 1 {
		o = o.(ShardableOptimizer).Another()
	}
	result := shardstore.Optimizer{Matrices: tensor.MatricesOf(o)}
	if movable, ok := o.(DeviceOptimizer); ok {
		result.RunOn = movable.RunOn
	}
	if result.Matrices != nil {
		result.Matrices.SetMatrices(st.store.Layout.MatricesOf(k, params))
	}
	moments, err := o.Init(publicTensors(params))
	if err != nil {
		return result, nil, fmt.Errorf("optimizer: %w", err)
	}
	result.Step = func(rate, factor float64, params, grads []tensor.Tensor, rows []*tensor.Rows) error {
		return optimize(o, rate, factor, publicTensors(params), publicTensors(grads), publicRows(rows))
	}
	return result, internalTensors(moments), nil
}

// shareWithHost initializes the optimizer, and lays out the memory that the ranks of a host share.
func (st *State) shareWithHost() error {
	st.listTensors()
	n := st.store.Module().Params
	params, average, best := internalTensors(st.model[:n]), internalTensors(st.average), internalTensors(st.best)
	_, moments, err := st.newOptimizer(st.store.Replica.Key, params)
	if err != nil {
		return err
	}
	st.optimizer = publicTensors(moments)
	st.host = hostshare.New(hostshare.Config{
		Params: params, Average: average[:min(n, len(average))], Best: best[:min(n, len(best))],
		Optimizer: moments, Relocate: st.relocate, Fenced: errSuperseded,
	})
	st.store.Replica.Moments = st.host.Counters()
	return nil
}

// relocate switches the tensors of the model and the optimizer to the memory that move returns for them.
func (st *State) relocate(move func([]float32) []float32) error {
	err := errors.Join(st.Model.(Relocatable).Relocate(move), st.Optimizer.(Relocatable).Relocate(move))
	st.store.Relocate(move)
	for i, t := range st.optimizer {
		if t.Data.Type == kernels.Float32 {
			st.optimizer[i].Data = kernels.Of(move(kernels.As[float32](t.Data)))
		}
	}
	st.listTensors()
	return err
}

// common returns the tensors that all ranks have, whatever their place on the mesh: State.Extra and the validation
// record.
func (st *State) common() []Tensor {
	return renamed(extraPrefix, slices.Concat(st.Extra, st.validated))
}

// renamed returns the tensors with a prefix added to their names.
func renamed(prefix string, tensors []Tensor) []Tensor {
	out := make([]Tensor, 0, len(tensors))
	for _, t := range tensors {
		t.Name = prefix + t.Name
		out = append(out, t)
	}
	return out
}

// layout describes everything that must match between ranks, with one tensor or group of settings per line. Ranks at
// different coordinates have different tensors, which they compare later (see recovery.exchangeModules).
func (st *State) layout() string {
	var b strings.Builder
	tensors := st.all
	if st.coordinates() > 1 {
		tensors = st.common()
		fmt.Fprintf(&b, "%s, pipeline %v, Accumulate %d, buckets of %d bytes\n", st.shape(), st.Pipeline, st.Accumulate, st.BucketBytes)
	} else if st.ShardParameters {
		tensors = slices.Concat(st.model[:st.store.Module().Params], tensors)
	}
	for _, t := range tensors {
		fmt.Fprintf(&b, "%s %v%v\n", t.Name, t.Data.Type, t.Shape)
	}
	if st.Model != nil && st.coordinates() == 1 {
		fmt.Fprintf(&b, "backward order %v in buckets of %d bytes, %d parts a step\n", st.Model.BackwardOrder(), st.BucketBytes, max(st.Accumulate, 1))
		if _, base := st.base(); base != "" {
			fmt.Fprintf(&b, "the frozen weights %s\n", base)
		}
		if sparse := sparseParams(st.Model); len(sparse) > 0 {
			fmt.Fprintf(&b, "sparse gradients of %v\n", sparse)
		}
	}
	for _, t := range st.tables {
		fmt.Fprintf(&b, "%s [%d %d], divided\n", t.Name, t.Rows, t.Width)
	}
	if st.Model != nil && st.distribution() != "" {
		fmt.Fprintf(&b, "ShardOptimizer %v, ShardParameters %v, ShareState %v, SecondCopy %v, Average %v, KeepBest %v, %T\n",
			st.ShardOptimizer, st.ShardParameters, st.ShareState, st.SecondCopy, st.Average, st.Validation.KeepBest, st.Optimizer)
	}
	if st.Model != nil && st.Wire != 0 && st.Wire != kernels.Float32 {
		fmt.Fprintf(&b, "gradients sent as %v\n", st.Wire)
	}
	return b.String()
}

// tensors returns a state that is not sharded, in the form that checkpoints take. The tensors alias its memory.
func (st *State) tensors() []checkpoint.Tensor { return append(stored(st.all), st.kept.tensors()...) }

// stored converts tensors to checkpoint tensors that share their memory.
func stored(ts []Tensor) []checkpoint.Tensor {
	out := make([]checkpoint.Tensor, len(ts))
	for i, t := range ts {
		out[i] = checkpoint.Tensor(t)
	}
	return out
}

// internalTensors returns ts as the type that the internal packages use. It does not copy: the result aliases ts.
// The pointer conversion compiles only while the two struct types have identical fields.
func internalTensors(ts []Tensor) []tensor.Tensor {
	return unsafe.Slice((*tensor.Tensor)(unsafe.SliceData(ts)), len(ts))
}

// publicTensors is the inverse of internalTensors.
func publicTensors(ts []tensor.Tensor) []Tensor {
	return unsafe.Slice((*Tensor)(unsafe.SliceData(ts)), len(ts))
}

// publicRows is like publicTensors, for sparse gradients.
func publicRows(rows []*tensor.Rows) []*Rows {
	_ = (*Rows)((*tensor.Rows)(nil)) // compiles only while the two struct types have identical fields
	return unsafe.Slice((**Rows)(unsafe.Pointer(unsafe.SliceData(rows))), len(rows))
}
