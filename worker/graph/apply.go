package graph

import (
	"fmt"
	"hash"
	"hash/fnv"
	"slices"

	"github.com/chewxy/hm"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// Apply adds an operator to the operands' graph. The operator may be from package op or a custom op.Op.
func Apply(o op.Op, operands ...*G.Node) (*G.Node, error) { return apply(o, none, operands) }

// none is the value of opAdapter.saver for an operator that reads no values saved by a forward operator.
const none = -1

// opAdapter wraps an op.Op as a gorgonia operator. It works on dense float32 tensors and overwrites its whole
// output buffer.
type opAdapter struct {
	op.Op
	scalars  []bool    // whether gorgonia treats each operand, and then the result, as a scalar
	dims     []int     // number of dimensions of each operand, and then of the result
	integers []hm.Type // element types of the operands that are integers, nil for the others
	diff     []bool    // operands that have a gradient
	saver    int       // index of the operand whose forward operator saved the values that this one reads, or none
}

func apply(o op.Op, saver int, operands G.Nodes) (*G.Node, error) {
	a := &opAdapter{Op: o, saver: saver}
	shapes := make([]op.Shape, len(operands))
	for i, n := range operands {
		shapes[i] = op.Shape(n.Shape())
		a.dims = append(a.dims, n.Dims())
		a.scalars = append(a.scalars, n.IsScalar())
		a.integers = append(a.integers, nil)
		if isInteger(n) {
			a.integers[i] = n.Dtype()
		}
	}
	s, err := o.Shape(shapes)
	if err != nil {
		return nil, err
	}
	a.dims, a.scalars = append(a.dims, len(s)), append(a.scalars, len(s) == 0)
	for _, step := range o.Backward(shapes).Of {
		a.diff = append(a.diff, step != op.None)
	}
	n, err := G.ApplyOp(a, operands...)
	if err != nil {
		return nil, err
	}
	// gorgonia merges nodes that have the same 32-bit hash.
	if got, ok := n.Op().(*opAdapter); !ok || got.Op != o || got.saver != saver {
		return nil, fmt.Errorf("gorgonia confuses %s with %v, which has the same hash: change an attribute or a name", op.Name(o), n.Op())
	}
	return n, nil
}

// Arity returns the number of operands.
func (a *opAdapter) Arity() int { return len(a.diff) }

// Type returns the operator's type. The result and all non-integer operands are float32.
func (a *opAdapter) Type() hm.Type {
	types := make([]hm.Type, len(a.dims))
	for i, dims := range a.dims {
		var of hm.Type = hm.TypeVariable('a')
		if slices.ContainsFunc(a.integers, func(t hm.Type) bool { return t != nil }) {
			of = tensor.Float32
		}
		if i < len(a.integers) && a.integers[i] != nil {
			of = a.integers[i]
		}
		types[i] = (G.TensorType{Dims: dims, Of: of})
		if a.scalars[i] {
			types[i] = of
		}
	}
	return hm.NewFnType(types...)
}

// InferShape checks the operands' shapes.
func (a *opAdapter) InferShape(in ...G.DimSizer) (tensor.Shape, error) {
	shapes := make([]op.Shape, len(in))
	for i, d := range in {
		s, ok := d.(tensor.Shape)
		if !ok && a.dims[i] > 0 { // a scalar made by SizeOf passes its operator instead
			return nil, fmt.Errorf("%v: operand %d has shape %v, want one of known size", a, i, d)
		}
		shapes[i] = op.Shape(s)
	}
	s, err := a.Op.Shape(shapes)
	return tensor.Shape(s).Clone(), err
}

// SymDiff returns nodes for the operands' gradients. It adds a node for every step in the operator's op.Backward.
// Steps whose results are not needed cost nothing, because the compiled program omits them.
func (a *opAdapter) SymDiff(in G.Nodes, out, grad *G.Node) (G.Nodes, error) {
	shapes := make([]op.Shape, len(in))
	for i, n := range in {
		shapes[i] = op.Shape(n.Shape())
	}
	_, saves := a.Op.(op.Saver)
	backward := a.Op.Backward(shapes)
	steps := make(G.Nodes, len(backward.Steps))
	for i, s := range backward.Steps {
		operands, saver := make(G.Nodes, len(s.To)), none
		for j, r := range s.To {
			earlier, isStep := r.Step()
			switch {
			case isStep:
				operands[j] = steps[earlier]
			case r == op.Given:
				operands[j] = grad
			case r == op.Result:
				operands[j] = out
				if saves {
					saver = j
				}
			default:
				operands[j] = in[r]
			}
		}
		var err error
		if steps[i], err = apply(s.Op, saver, operands); err != nil {
			return nil, fmt.Errorf("gradient of %v: %w", a, err)
		}
	}
	grads := make(G.Nodes, len(in))
	for i, s := range backward.Of {
		switch s {
		case op.None:
		case op.Same:
			grads[i] = grad
		default:
			grads[i] = steps[s]
		}
	}
	return grads, nil
}

// DiffWRT reports which operands have a gradient.
func (a *opAdapter) DiffWRT(int) []bool { return a.diff }

// Do computes the result in newly allocated memory.
func (a *opAdapter) Do(in ...G.Value) (G.Value, error) {
	shapes := make([]G.DimSizer, len(in))
	for i, v := range in {
		shapes[i] = v.Shape()
	}
	s, err := a.InferShape(shapes...)
	if err != nil {
		return nil, err
	}
	return a.UsePreallocDo(dense(s, make([]float32, s.TotalSize())), in...)
}

// UsePreallocDo computes the result in out. Only gorgonia's own VMs call it. They cannot pass saved values from a
// forward operator to its gradient operator, so such gradient operators fail.
func (a *opAdapter) UsePreallocDo(out G.Value, in ...G.Value) (G.Value, error) {
	if a.saver != none {
		return nil, fmt.Errorf("%v needs values saved by its forward operator: run it with graph.New, not on a gorgonia VM", a)
	}
	var saved []float32
	if s, ok := a.Op.(op.Saver); ok {
		saved = make([]float32, s.Saved(shapesOf(in)))
	}
	w := workspaces.Get().(*op.Workspace)
	defer workspaces.Put(w)
	return a.run(op.Call{Saved: saved, Work: w}, out, in)
}

// run computes the result in out, or in a new value if gorgonia expects a scalar.
func (a *opAdapter) run(c op.Call, out G.Value, in []G.Value) (_ G.Value, err error) {
	c.In = make([]op.View, len(in))
	for i, v := range in {
		if c.In[i], err = viewOf(v); err != nil {
			return nil, fmt.Errorf("operand %d %w", i, err)
		}
	}
	if a.scalars[len(in)] {
		c.Out = op.View{Shape: op.Shape{}, Data: make([]float32, 1)}
		a.Op.Run(&c)
		return G.NewF32(c.Out.Data[0]), nil
	}
	if c.Out, err = viewOf(out); err != nil {
		return nil, fmt.Errorf("result %w", err)
	}
	a.Op.Run(&c)
	return out, nil
}

func viewOf(v G.Value) (op.View, error) {
	data, err := floats(v)
	return op.View{Shape: op.Shape(v.Shape()), Data: data}, err
}

func shapesOf(in []G.Value) []op.Shape {
	shapes := make([]op.Shape, len(in))
	for i, v := range in {
		shapes[i] = op.Shape(v.Shape())
	}
	return shapes
}

// ReturnsPtr implements G.Op and returns true. Together with CallsExtern and OverwritesInput, it indicates to
// gorgonia's VM that the result needs its own memory.
func (a *opAdapter) ReturnsPtr() bool { return true }

// CallsExtern returns false, because the operator calls no code outside Go.
func (a *opAdapter) CallsExtern() bool { return false }

// OverwritesInput returns -1, because the operator does not modify its operands.
func (a *opAdapter) OverwritesInput() int { return -1 }

// WriteHash writes the operator's name and attributes to h. gorgonia uses the hash to merge equal nodes.
func (a *opAdapter) WriteHash(h hash.Hash) { fmt.Fprintf(h, "gorun %s %d", op.Name(a.Op), a.saver) }

// Hashcode returns the hash of the bytes that WriteHash writes.
func (a *opAdapter) Hashcode() uint32 {
	h := fnv.New32a()
	a.WriteHash(h)
	return h.Sum32()
}

// String returns the operator's name.
func (a *opAdapter) String() string { return op.Name(a.Op) }
