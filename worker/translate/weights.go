package translate

import (
	"github.com/gorun-ml/gorun/internal/ml/packed"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// A packedWeight is a constant that is stored only as the right operand of a matrix multiplication (see package
// packed).
type packedWeight struct {
	packed.Layout
	transposed bool // the model's tensor is N × K
	data       []float32
}

// weight returns the right operand of the matrix multiplication n as a packed K × N matrix, which only
// graph.applyLinear can read. It reports false unless the operand is a float32 constant that only n reads in a model
// for inference.
func (g *graph) weight(n *onnx.Node, transposed bool) (Value, bool) {
	if g.training || !has(n, 1) || g.uses[n.In[1]] != 1 {
		return Value{}, false
	}
	if _, shadowed := g.values[n.In[1]]; shadowed {
		return Value{}, false
	}
	w := g.constants.pack(n.In[1], transposed)
	if w == nil || w.transposed != transposed {
		return Value{}, false
	}
	return Value{Type: onnx.Float32, Shape: op.Shape{w.K, w.N}, data: w.data, kept: true, packed: true}, true
}

// pack returns the named constant in packed form, or nil if it is not a float32 matrix. The first
// call releases the original elements, so that the model takes no more memory.
func (c *Constants) pack(name string, transposed bool) *packedWeight {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.packed[name]; w != nil {
		return w
	}
	v := c.byName[name]
	if v.Type != onnx.Float32 || len(v.Shape) != 2 || len(v.data) == 0 {
		return nil
	}
	w := &packedWeight{Layout: packed.Layout{K: v.Shape[0], N: v.Shape[1]}, transposed: transposed}
	if transposed {
		w.K, w.N = w.N, w.K
	}
	w.data = make([]float32, len(v.data))
	ram.UseHugePages(w.data)
	w.Pack(w.data, v.data, transposed)
	v.data = nil
	c.byName[name], c.packed[name] = v, w
	return w
}

// unpacked returns the elements of the model's tensor.
func (w *packedWeight) unpacked() []float32 {
	data := make([]float32, len(w.data))
	w.Unpack(data, w.data, w.transposed)
	return data
}

// applyLinear applies o to an input, a weight that may be packed, and an optional bias.
func (g *graph) applyLinear(o op.Linear, in ...Value) (Value, error) {
	if in[1].packed {
		return g.apply(packedLinear{o}, in...)
	}
	return g.apply(o, in...)
}

// packedLinear is a linear layer with a packed weight. It is never differentiated.
type packedLinear struct{ op.Linear }

// Run computes the result with one matrix multiplication.
func (o packedLinear) Run(c *op.Call) { packed.Multiply(&c.Work.Product, o.Product(c)) }
