package generate

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/pretrained"
	"github.com/gorun-ml/gorun/worker/program"
)

// code is a language model's forward pass, compiled for a single token, together with the layout of its KV cache.
type code struct {
	*program.Program
	token, place, output program.Value
	layers               map[int]*attention // by instruction index
	lastLayer            int                // instruction index of the last attention layer
	pageSize             int                // floats per page
	headSize             int                // head dimension, which all layers share
}

func (c *code) vocabulary() int { return c.Tensors[c.output].Shape.Size() }

// describe compiles the pretrained model f for a batch size and sequence length of 1. Weights stored as bfloat16
// stay in that type, which gives the same results and halves the memory traffic. If f.Int8 is set, describe
// quantizes the weights on the given number of threads. The program's weights are in snapshot or on the heap.
func describe(f *pretrained.File, snapshot *weights.Snapshot, threads int) (*code, error) {
	if f.Int8 && f.BFloat16 {
		return nil, errors.New("both Int8 and BFloat16 are set: choose one type for the weights")
	}
	length, half := f.Length, f.BFloat16
	f.Length, f.BFloat16 = 1, half || f.InBFloat16()
	defer func() { f.Length, f.BFloat16 = length, half }()
	to := new(backend)
	to.place = to.External("places", op.Shape{1, 1})
	var builder nn.Backend = to
	if f.Int8 {
		builder = &int8Backend{plain: to, vocabulary: f.Family().Vocabulary, quantizer: gemm.Quantizer{Threads: threads}}
		defer debug.FreeOSMemory() // the largest matrix in float32 would stay resident until the next collection
	}
	net := f.Frozen()
	net.Base.Weights.(weights.Copier).CopyInto(snapshot)
	built, err := net.Build(builder, 1)
	if err = cmp.Or(snapshot.Err(), err); err != nil {
		return nil, err
	}
	c := &code{token: built.Input.Of.(program.Value), place: to.place, output: built.Output.Of.(program.Value), layers: make(map[int]*attention)}
	to.Want(c.output)
	if c.Program, err = to.Compile(); err != nil {
		return nil, err
	}
	for i, instruction := range c.Code {
		if a, ok := instruction.Op.(op.Attention); ok {
			if !a.Causal || len(instruction.In) != 1 {
				return nil, errors.New("this model's attention is not causal, so it cannot generate text: use a language model")
			}
			layer := attentionOf(a, c.Tensors[instruction.Out].Shape.Size(), c.pageSize)
			c.layers[i], c.lastLayer, c.headSize = layer, i, layer.size
			c.pageSize += layer.groups * 2 * pageTokens * layer.size
		}
	}
	if len(c.layers) == 0 {
		return nil, errors.New("this model has no attention, so it cannot generate text: use a language model")
	}
	return c, nil
}

// backend is the nn.Backend that builds a language model's inference program, in which all weights are constants.
type backend struct {
	program.Builder
	place program.Value
}

// Tensor implements nn.Backend. It adds a tensor to the program as an input if k is nn.Input, and otherwise as a
// constant.
func (b *backend) Tensor(k nn.Kind, name string, shape nn.Shape, initial func([]float32)) (any, error) {
	switch k {
	case nn.Input:
		return b.External(name, shape), nil
	case nn.Mask:
		return b.Constant(op.View{Shape: shape, Data: []float32{1}}), nil
	}
	data := make([]float32, shape.Size())
	initial(data)
	return b.Constant(op.View{Shape: shape, Data: data}), nil
}

// Stored adds a weight to the program as a constant that uses the snapshot's memory without copying it.
func (b *backend) Stored(_ string, s nn.Shape, values func() []float32) (any, error) {
	return b.Constant(op.View{Shape: s, Data: values()}), nil
}

// Places returns the program input that holds a token's position in its sequence. Each row of a batch has its own
// position.
func (b *backend) Places(shape nn.Shape) (any, error) {
	if !shape.Equal(b.Shape(b.place)) {
		return nil, fmt.Errorf("unexpected position shape %s for one token", shape.By())
	}
	return b.place, nil
}

// Op implements nn.Backend. It appends a call of operator o to the program.
func (b *backend) Op(o op.Op, _ nn.Shape, operands []nn.Value) (any, error) {
	in := make([]program.Value, len(operands))
	for i, v := range operands {
		in[i] = v.Of.(program.Value)
	}
	return b.Apply(o, in...)
}

// Learn does nothing, because the program is only for inference.
func (b *backend) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }
