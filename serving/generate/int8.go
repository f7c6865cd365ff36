package generate

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// int8Backend is an nn.Backend that builds the inference program with the matrices of linear layers and of the
// token embedding quantized to 8 bits. Unlike the backend that it wraps, it has no Stored method for using weights
// in place. It therefore reads each matrix from the file into a temporary buffer, and keeps only the quantized
// copy.
type int8Backend struct {
	plain      *backend
	vocabulary int
	quantizer  gemm.Quantizer

	scratch    []float32
	gains      []float32     // of the latest normalization layer
	normalized program.Value // that layer's result
}

// A weight is a tensor of the pretrained model that is loaded lazily, because the operator that uses it determines
// whether it is quantized.
type weight struct {
	shape     nn.Shape
	read      func([]float32)
	quantized map[bool]*gemm.Int8Matrix // by whether it is transposed; a tied head shares the embedding's
}

// Tensor implements nn.Backend. For a pretrained weight it returns a *weight, which Op later loads and may
// quantize. Other tensors go to the wrapped backend. These include LoRA adapters, which are small and stay in
// float32.
func (b *int8Backend) Tensor(k nn.Kind, name string, shape nn.Shape, initial func([]float32)) (any, error) {
	if k != nn.Constant || strings.HasSuffix(name, nn.AdapterA) || strings.HasSuffix(name, nn.AdapterB) {
		return b.plain.Tensor(k, name, shape, initial)
	}
	return &weight{shape, initial, make(map[bool]*gemm.Int8Matrix)}, nil
}

// Places returns the program input that holds a token's position.
func (b *int8Backend) Places(shape nn.Shape) (any, error) { return b.plain.Places(shape) }

// Learn does nothing, because the program is only for inference.
func (b *int8Backend) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

// Op implements nn.Backend. It replaces linear layers and the token embedding with their 8-bit versions. All other
// operators get float32 weights. So does a position embedding, because a decoding step reads only one of its rows
// per token.
func (b *int8Backend) Op(o op.Op, shape nn.Shape, operands []nn.Value) (any, error) {
	switch o := o.(type) {
	case op.Linear:
		if w, ok := operands[1].Of.(*weight); ok && !o.ReLU {
			return b.apply(b.linear(w, o.TransB, operands[0], shape), slices.Concat(operands[:1], operands[2:]))
		}
	case op.Embedding:
		if w, ok := operands[0].Of.(*weight); ok && operands[1].Of != b.plain.place {
			return b.apply(int8Embedding{int8Op{b.quantize(w, true), shape}}, operands[1:])
		}
	case op.LayerNorm, op.RMSNorm:
		result, err := b.apply(o, operands)
		if w, ok := operands[1].Of.(*weight); ok {
			b.gains, b.normalized = slices.Clone(b.read(w)), result
		}
		return result, err
	}
	return b.apply(o, operands)
}

// apply adds an operator to the program, with float32 constants for the weights among its operands.
func (b *int8Backend) apply(o op.Op, operands []nn.Value) (program.Value, error) {
	in := make([]program.Value, len(operands))
	for i, v := range operands {
		if w, ok := v.Of.(*weight); ok {
			in[i] = b.plain.Constant(op.View{Shape: w.shape, Data: slices.Clone(b.read(w))})
		} else {
			in[i] = v.Of.(program.Value)
		}
	}
	return b.plain.Apply(o, in...)
}

// linear quantizes w and returns the 8-bit linear operator that multiplies x by it. If w belongs to the model's
// output layer, which computes the logits, the operator also corrects for outlier features (see outliers).
func (b *int8Backend) linear(w *weight, transposed bool, x nn.Value, result nn.Shape) int8Linear {
	l := int8Linear{int8Op: int8Op{b.quantize(w, transposed), result}}
	if isHead := transposed && w.shape[0] == b.vocabulary && x.Of == b.normalized; isHead {
		if features := outlierFeatures(b.gains); len(features) > 0 {
			l.outliers = newOutliers(&b.quantizer, features, b.read(w), w.shape[1], l.weights)
		}
	}
	return l
}

// read returns the values of w. They are valid until the next call.
func (b *int8Backend) read(w *weight) []float32 {
	b.scratch = slices.Grow(b.scratch[:0], w.shape.Size())[:w.shape.Size()]
	w.read(b.scratch)
	return b.scratch
}

func (b *int8Backend) quantize(w *weight, transposed bool) *gemm.Int8Matrix {
	if w.quantized[transposed] == nil {
		k, n := w.shape[0], w.shape[1]
		if transposed {
			k, n = n, k
		}
		w.quantized[transposed] = b.quantizer.Quantize(b.read(w), k, n, transposed)
	}
	return w.quantized[transposed]
}

// An int8Op is the common part of the operators that hold their own 8-bit weights.
type int8Op struct {
	weights *gemm.Int8Matrix
	result  op.Shape
}

// Shape returns the shape of the result of the operator that o replaces.
func (o int8Op) Shape([]op.Shape) (op.Shape, error) { return o.result, nil }

// Backward returns no gradients, because the operator is only for inference.
func (int8Op) Backward(in []op.Shape) op.Backward {
	return op.Backward{Of: slices.Repeat([]int{op.None}, len(in))}
}

// int8Linear replaces an op.Linear. Its operands are the input and, optionally, the bias.
type int8Linear struct {
	int8Op
	outliers *outliers // nil if there are none
}

// Run computes the result on one thread.
func (l int8Linear) Run(c *op.Call) { l.multiply(c, 1) }

// multiply applies the linear layer on the given number of threads. The buffers of c's input and output may hold
// several tokens, one row each, although their shapes describe only one. multiply processes all of them.
func (l int8Linear) multiply(c *op.Call, threads int) {
	var bias []float32
	if len(c.In) > 1 {
		bias = c.In[1].Data
	}
	x, y := c.In[0].Data, c.Out.Data
	l.weights.Multiply(&c.Work.Product, y, x, bias, threads)
	if l.outliers != nil {
		inputs, outputs := c.In[0].Shape.Size(), c.Out.Shape.Size()
		for r := range len(x) / inputs {
			l.outliers.correct(c.Work, y[r*outputs:][:outputs], x[r*inputs:], threads)
		}
	}
}

// int8Embedding replaces an op.Embedding of a single token, which is its only operand.
type int8Embedding struct{ int8Op }

// Run looks up the token.
func (e int8Embedding) Run(c *op.Call) {
	for i := range c.Out.Data {
		c.Out.Data[i] = e.weights.At(i, int(c.In[0].Data[0]))
	}
}
