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

// Apply adds an operator to the operands' graph: any of package op, or one of your own.
func Apply(o op.Op, operands ...*G.Node) (*G.Node, error) { return apply(o, none, operands) }

// none says that an operator needs nothing that another has saved.
const none = -1

// opAdapter is an operator of package op as one of gorgonia's: float32, on dense rows,
// writing all of its result into the memory that it is given.
type opAdapter struct {
	op.Op
	scalars  []bool    // operands, and at last the result, that are single numbers to gorgonia
	dims     []int     // their dimensions
	integers []hm.Type // element types of the operands that are integers, nil for the others
	diff     []bool    // operands that have a gradient
	saver    int       // the operand that is the result of the operator whose Saved this one reads, or none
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
	// gorgonia takes nodes for one whose 32-bit hashes are one.
	if got, ok := n.Op().(*opAdapter); !ok || got.Op != o || got.saver != saver {
		return nil, fmt.Errorf("gorgonia takes %s for %v, whose hash is the same: change an attribute or a name", op.Name(o), n.Op())
	}
	return n, nil
}

// Arity is the number of operands.
func (a *opAdapter) Arity() int { return len(a.diff) }

// Type says that the result and all operands but integers are float32.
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

// SymDiff describes the operands' gradients: all steps become nodes, of which a program
// runs those that it needs.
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

// DiffWRT says which operands have a gradient.
func (a *opAdapter) DiffWRT(int) []bool { return a.diff }

// Do computes into new memory.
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

// UsePreallocDo computes into out. It is how gorgonia's own machines run the operator, and
// there is no way to tell those where something was saved.
func (a *opAdapter) UsePreallocDo(out G.Value, in ...G.Value) (G.Value, error) {
	if a.saver != none {
		return nil, fmt.Errorf("%v needs what its forward operator has saved: run it by graph.New, not on gorgonia's own machines", a)
	}
	var saved []float32
	if s, ok := a.Op.(op.Saver); ok {
		saved = make([]float32, s.Saved(shapesOf(in)))
	}
	w := workspaces.Get().(*op.Workspace)
	defer workspaces.Put(w)
	return a.run(op.Call{Saved: saved, Work: w}, out, in)
}

// run computes into out, or into a new number where gorgonia wants one.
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

// ReturnsPtr, CallsExtern and OverwritesInput tell gorgonia's own machine that the result
// is new memory.
func (a *opAdapter) ReturnsPtr() bool { return true }

// CallsExtern is false: nothing here leaves Go.
func (a *opAdapter) CallsExtern() bool { return false }

// OverwritesInput is -1: operands stay as they are.
func (a *opAdapter) OverwritesInput() int { return -1 }

// WriteHash identifies the operator by its name.
func (a *opAdapter) WriteHash(h hash.Hash) { fmt.Fprintf(h, "gorun %s %d", op.Name(a.Op), a.saver) }

// Hashcode is the hash that WriteHash feeds.
func (a *opAdapter) Hashcode() uint32 {
	h := fnv.New32a()
	a.WriteHash(h)
	return h.Sum32()
}

// String is the operator's name.
func (a *opAdapter) String() string { return op.Name(a.Op) }
