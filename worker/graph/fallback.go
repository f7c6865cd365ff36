package graph

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// fallback runs a gorgonia operator that has no translation to package op, such as one that the user wrote, as one
// step of a program. The rest of the graph is compiled as usual. Its gradient comes from the operator's own
// SymDiff.
type fallback struct{ node *G.Node }

// fallsBack reports whether n's operator has no translation to package op, and so runs on gorgonia's own code.
func fallsBack(n *G.Node) bool {
	switch n.Op().(type) {
	case *opAdapter, gradientOp:
		return false
	}
	_, known := stock[typeOf(n)]
	return !known && len(childrenOf(n)) > 0
}

// fallbackNotice returns a message for the user that lists the nodes' operators that run on gorgonia's own code, or
// "" if there are none.
func fallbackNotice(needed G.Nodes) string {
	var names []string
	for _, n := range needed {
		if fallsBack(n) && !slices.Contains(names, fallback{n}.String()) {
			names = append(names, fallback{n}.String())
		}
	}
	if names == nil {
		return ""
	}
	return "these operators run on gorgonia's own code, which is slow, " +
		"needs the CPU and can't be exported: " + strings.Join(names, ", ")
}

// String returns the name of the gorgonia function that created the node, if known, and otherwise the operator's
// name.
func (f fallback) String() string {
	switch typeOf(f.node) {
	case "ctcLossOp":
		return "G.CTCLoss"
	case "yoloOp":
		return "G.YOLOv3"
	}
	return f.node.Op().String()
}

// Shape returns the shape that gorgonia has inferred.
func (f fallback) Shape([]op.Shape) (op.Shape, error) {
	return append(op.Shape{}, f.node.Shape()...), nil
}

// Backward returns no gradients, because they are separate nodes of the graph.
func (fallback) Backward(in []op.Shape) op.Backward {
	return op.Backward{Of: slices.Repeat([]int{op.None}, len(in))}
}

// Random is a marker method that prevents constant folding. The operator need not be random, but it may have state.
func (fallback) Random() {}

// Opaque marks the operator as one that package model can neither differentiate nor run twice.
func (fallback) Opaque() {}

// Run calls the operator on copies of its operands, which it may overwrite.
func (f fallback) Run(c *op.Call) {
	args := make([]G.Value, len(c.In))
	for i, child := range childrenOf(f.node) {
		args[i] = valueLike(child, c.In[i].Data)
	}
	var result G.Value
	var err error
	if into, ok := f.node.Op().(G.UsePreallocDoer); ok && f.node.Op().CallsExtern() && f.node.Dims() > 0 {
		// Such operators expect zeroed memory, which gorgonia's own VM provides.
		result, err = into.UsePreallocDo(tensor.New(tensor.Of(f.node.Dtype()), tensor.WithShape(f.node.Shape()...)), args...)
	} else {
		result, err = f.node.Op().Do(args...)
	}
	if err == nil {
		err = store(c.Out.Data, result)
	}
	if err != nil {
		panic(err) // the compiled program turns the panic into the step's error
	}
}

// valueLike returns a copy of data with the element type and shape of n.
func valueLike(n *G.Node, data []float32) G.Value {
	if n.Dtype() == tensor.Float32 {
		if n.IsScalar() {
			return G.NewF32(data[0])
		}
		return dense(n.Shape(), slices.Clone(data))
	}
	backing := reflect.MakeSlice(reflect.SliceOf(n.Dtype().Type), len(data), len(data))
	for i, x := range data {
		if n.Dtype() == tensor.Bool {
			backing.Index(i).SetBool(x != 0)
		} else {
			backing.Index(i).Set(reflect.ValueOf(x).Convert(n.Dtype().Type))
		}
	}
	if n.IsScalar() {
		return G.NewConstant(backing.Index(0).Interface()).Value()
	}
	return tensor.New(tensor.WithShape(n.Shape()...), tensor.WithBacking(backing.Interface()))
}

// store copies the elements of v to out in row-major order.
func store(out []float32, v G.Value) error {
	if t, ok := v.(*tensor.Dense); ok && t.RequiresIterator() {
		v = t.Materialize()
	}
	data := reflect.ValueOf(v.Data())
	if data.Kind() != reflect.Slice {
		data = reflect.Append(reflect.Zero(reflect.SliceOf(data.Type())), data)
	}
	if data.Len() != len(out) {
		return fmt.Errorf("the result has %d elements, but the operator's InferShape promised %d", data.Len(), len(out))
	}
	if x, ok := data.Interface().([]float32); ok {
		copy(out, x)
		return nil
	}
	for i := range out {
		switch x := data.Index(i); {
		case x.Kind() != reflect.Bool:
			out[i] = float32(x.Convert(reflect.TypeFor[float32]()).Float())
		case x.Bool():
			out[i] = 1
		default:
			out[i] = 0
		}
	}
	return nil
}
