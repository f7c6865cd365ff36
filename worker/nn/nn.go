// Package nn defines neural networks as compositions of layers, like PyTorch's torch.nn. It provides linear,
// convolutional, recurrent, attention, normalization and embedding layers, loss functions, initializers, LoRA
// adapters, and complete ResNet and GPT models.
//
// Start with a [Net], which combines an input shape, a [Layer] (usually a [Sequential]) and a [Loss]. Pass it to
// model.Of to get a model that gorun can train, or to [Summary] to print its layers:
//
//	net := nn.Net{
//		Input: nn.Shape{784},
//		Layer: nn.Sequential{nn.Linear{Out: 128}, nn.ReLU{}, nn.Linear{Out: 10}},
//		Loss:  nn.CrossEntropy{},
//	}
//	m, err := model.Of(net)
//
// Layers infer their input sizes. The first dimension of every activation is the batch, and a "row" is one sample
// of a batch. Parameter names and shapes follow PyTorch's where the operators allow it.
//
// A layer holds no tensors and computes nothing. Its Apply method declares parameters and operators (see package
// op) to a [Builder], which passes them to a [Backend]. The same definition can therefore be trained, exported or
// summarized. To write your own layer, implement [Layer] or use [Func].
//
// Layers support tensor parallelism (worker.State.Split) without changes. In identifiers, a "part" is a
// tensor-parallel shard and "divided" means sharded. [Recompute] enables activation checkpointing.
package nn

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/op"
)

// Shape lists the sizes of a tensor's dimensions.
type Shape = op.Shape

// A Net is a neural network together with its loss function.
type Net struct {
	Input Shape  // shape of one sample, without the batch dimension
	Layer Layer  // usually a Sequential
	Loss  Loss   // the objective to minimize
	Seed  uint64 // seed for the initial weights

	// SyncBatchNorm makes batch norms use the mean and variance of the global batch, like torch.nn.SyncBatchNorm.
	// Each batch norm then costs two small blocking all-reduces, one in the forward pass and one in the backward
	// pass.
	SyncBatchNorm bool

	// Base is the pretrained model that provides the initial weights, or nil to train from scratch.
	Base *Base
	// Adapters are the LoRA adapters to train. If there are any, the weights of the Base are frozen.
	Adapters []LoRA
}

// Built is the result of Net.Build: the network's input, target, output and loss, as Values that hold the Backend's
// handles.
type Built struct {
	Input, Target Value
	Output        Value
	Loss          Value // one value per row of the batch

	// Inputs and Outputs are set by front ends whose networks can have several of each, such as gorgonia graphs.
	// Inputs lists only the inputs that the outputs depend on. Input and Output are then the first of each.
	Inputs, Outputs []Port

	Adapted []Adapted // the layers that have an adapter

	// Cuts and Uncut describe how the weights are sharded, and are set only under tensor parallelism. The fields
	// Output and Loss always hold full, unsharded values.
	Cuts  map[string]cut.Cut // the local shard of each sharded tensor, as a worker.Cut
	Uncut []string           // the layers that are replicated on all shards
}

// A Port is an input or output of a network.
type Port struct {
	Value
	Name    string // empty if the program did not name it
	Column  int    // for an input: the dataset column that fills it
	Integer bool   // for an input: whether the program declared it with an integer type
}

// Build declares the network's tensors and operators to the given Backend. The argument rows is the batch size.
func (n Net) Build(to Backend, rows int) (built Built, err error) {
	switch {
	case n.Layer == nil:
		return Built{}, errors.New("the network has no Layer")
	case n.Loss == nil:
		return Built{}, errors.New("the network has no Loss")
	case n.Input.Size() < 1:
		return Built{}, fmt.Errorf("the network's Input is %v: every dimension must be at least 1", n.Input)
	}
	b := &Builder{description: &description{
		to: to, seed: n.Seed, rows: rows, sync: n.SyncBatchNorm,
		names: make(map[string]bool), tables: make(map[string]matrix), base: newBaseMatcher(n),
	}}
	if divided, ok := to.(interface{ Part() (part, parts int) }); ok {
		b.part, b.parts = divided.Part()
		b.cuts = make(map[string]cut.Cut)
	}
	if b.adapters, err = adaptersOf(n.Adapters); err != nil {
		return Built{}, err
	}
	defer func() {
		if cause := recover(); cause != nil {
			failed, ok := cause.(failure)
			if !ok {
				panic(cause)
			}
			err = failed.error
		}
	}()
	built.Input = b.input("input", n.Input)
	b.sample = built.Input
	built.Output = n.Layer.Apply(b, built.Input)
	built.Target = b.input("target", n.Loss.Target(built.Output.Shape[1:]))
	built.Loss = b.Gather(n.Loss.Apply(b, built.Output, built.Target))
	built.Output = b.Gather(built.Output)
	built.Adapted, built.Cuts, built.Uncut = b.adapters.applied, b.cuts, b.uncut
	if err := b.adapters.unused(); err != nil {
		return Built{}, err
	}
	return built, b.base.differences()
}
