package shardstore

import (
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Version selects one copy of the model's weights: the trained weights, their moving average or the best so far.
type Version int

const (
	Trained Version = iota // the current weights
	Average                // their moving average
	Best                   // the weights of the best validation
	versions
)

// Prefix returns the prefix that the names of a version's tensors have in checkpoints.
func (v Version) Prefix() string {
	return [versions]string{Average: "extra.average.", Best: "extra.best."}[v]
}

// OptimizerPrefix is the prefix that the names of the optimizer's tensors have in checkpoints.
const OptimizerPrefix = "optimizer."

// A Weight holds the versions of one parameter, buffer or range of table rows. A version that is not kept has no
// memory.
type Weight struct {
	Name     string
	Shape    []int
	Cut      cut.Cut // its position in the full tensor
	Versions [versions]kernels.Vector
	bound    bool // all versions are the same memory
}

// Tensor returns one version of the weight, under the weight's own name.
func (w *Weight) Tensor(v Version) tensor.Tensor {
	return tensor.Tensor{Name: w.Name, Shape: w.Shape, Data: w.Versions[v]}
}

// An Optimizer updates the parameters that it was created for.
type Optimizer struct {
	// Step applies the gradients, multiplied by factor. If rows[i] is not nil, it is the gradient of parameter i. rows
	// is nil if all gradients are dense.
	Step func(rate, factor float64, params, grads []tensor.Tensor, rows []*tensor.Rows) error
	// Matrices is nil unless the optimizer works on whole matrices (see Directions).
	Matrices tensor.MatrixOptimizer
	// RunOn selects the device of later steps. It is nil if the optimizer runs only on the CPU.
	RunOn func(optim.Unit)
}

// A Shard is a part of the training state with its own optimizer. Each holder of a shard receives the same summed
// gradients, and computes the same update.
type Shard struct {
	mesh.Key
	Weights []*Weight       // parameters, then buffers
	Moments []tensor.Tensor // the optimizer's state, including its counters

	// The summed gradients of the current step, by parameter. See Store.BindGradients.
	Grads []tensor.Tensor
	Rows  []*tensor.Rows

	indices   []int // of Weights in the module
	params    []tensor.Tensor
	optimizer Optimizer
	inModel   bool   // Weights are the model's own memory
	ownsGrads bool   // Grads and Rows are the shard's own memory
	buffers   []byte // in a backup: the values of the buffers after the current step
}

// Tensors returns the shard's memory, with the names that checkpoints use.
func (s *Shard) Tensors() []tensor.Tensor {
	all := named(s.Weights, Trained)
	for _, t := range s.Moments {
		t.Name = OptimizerPrefix + t.Name
		all = append(all, t)
	}
	return slices.Concat(all, named(s.Weights, Average), named(s.Weights, Best))
}

// named returns the tensors for version v of the weights, with the names that checkpoints use. It skips weights for
// which that version is not kept.
func named(weights []*Weight, v Version) (all []tensor.Tensor) {
	for _, w := range weights {
		if t := w.Tensor(v); t.Data.Type != 0 && (v == Trained || !w.bound) {
			t.Name = v.Prefix() + t.Name
			all = append(all, t)
		}
	}
	return all
}

// span returns the shard's tensors for a transfer. If the shard holds embedding table rows, the weights and moments
// are narrowed to the table's rows [from, to). Other tensors, such as optimizer counters, are returned whole.
func (s *Shard) span(from, to int) []tensor.Tensor {
	all := s.Tensors()
	for i, t := range all {
		if s.IsRows() && slices.Equal(t.Shape, s.Weights[0].Shape) {
			row := t.Data.Type.Bytes(t.Shape[1])
			all[i].Data.Bytes = t.Data.Bytes[(from-s.From)*row : (to-s.From)*row]
		}
	}
	return all
}

// setWeights replaces the shard's weights.
func (s *Shard) setWeights(weights []*Weight, inModel bool) {
	s.Weights, s.inModel = weights, inModel
	for i := range s.params {
		s.params[i] = weights[i].Tensor(Trained)
	}
}

// Aligned allocates memory that is aligned for any element type.
func Aligned(bytes int) []byte { return kernels.Of(make([]int64, (bytes+7)/8)).Bytes[:bytes] }

// Size returns the size of t in bytes, even if it has no memory.
func Size(t tensor.Tensor) int64 {
	n := int64(t.Data.Type.Size())
	for _, d := range t.Shape {
		n *= int64(d)
	}
	return n
}
