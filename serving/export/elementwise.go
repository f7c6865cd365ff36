package export

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// ONNX's operators for the functions of op.Pointwise and op.Pairwise.
var (
	functions = map[string]string{
		"abs": "Abs", "sign": "Sign", "ceil": "Ceil", "floor": "Floor", "sin": "Sin", "cos": "Cos", "exp": "Exp", "ln": "Log",
		"neg": "Neg", "sqrt": "Sqrt", "inv": "Reciprocal", "tanh": "Tanh", "sigmoid": "Sigmoid",
		"erf": "Erf", "softplus": "Softplus",
	}
	arithmetic  = map[string]string{"+": "Add", "-": "Sub", "*": "Mul", "/": "Div", "^": "Pow"}
	comparisons = map[string]string{
		"<": "Less", ">": "Greater", "<=": "LessOrEqual", ">=": "GreaterOrEqual", "==": "Equal", "!=": "Equal",
	}
)

// formulas export the functions of op.Pointwise that have no ONNX operator, by composing other ONNX operators.
var formulas = map[string]func(w *writer, x string) string{
	"square": func(w *writer, x string) string { return w.apply("Mul", x, x) },
	"cube":   func(w *writer, x string) string { return w.apply("Mul", w.apply("Mul", x, x), x) },
	"log2":   func(w *writer, x string) string { return w.apply("Mul", w.apply("Log", x), w.number(math.Log2E)) },
	// log(u)·x/(u-1) cancels the rounding error of u = 1+x.
	"log1p": func(w *writer, x string) string {
		one := w.number(1)
		u := w.apply("Add", x, one)
		y := w.apply("Mul", w.apply("Log", u), w.apply("Div", x, w.apply("Sub", u, one)))
		return w.apply("Where", w.apply("Equal", u, one), x, y)
	},
	// tanh(x/2)·(exp(x)+1) keeps the digits that exp(x)-1 loses near 0.
	"expm1": func(w *writer, x string) string {
		return w.apply("Mul", w.apply("Tanh", w.apply("Mul", x, w.number(0.5))), w.apply("Add", w.apply("Exp", x), w.number(1)))
	},
}

func pointwise(f string) (write, bool) {
	if formula, ok := formulas[f]; ok {
		return func(w *writer, in []string, _ []nn.Value) string { return formula(w, in[0]) }, true
	}
	operator, ok := functions[f]
	return func(w *writer, in []string, _ []nn.Value) string { return w.apply(operator, in...) }, ok
}

func pairwise(f string) (write, bool) {
	operator, ok := arithmetic[f]
	combine := func(w *writer, in []string, _ []nn.Value) string { return w.apply(operator, in...) }
	if !ok {
		operator, ok = comparisons[f]
		combine = comparison(operator, f == "!=")
	}
	return func(w *writer, in []string, operands []nn.Value) string {
		for _, i := range []int{1, 0} {
			own, other := operands[i].Shape, operands[1-i].Shape
			if own.Size() == 1 && other.Size() > 1 && len(own) > len(other) { // ONNX would add axes to the result
				in[i] = w.reshape(in[i])
				break
			}
			if small, ok := w.beforeBroadcast(operands[i]); ok && own.Equal(other) {
				in[i] = small
				break
			}
		}
		return combine(w, in, operands)
	}, ok
}

// beforeBroadcast returns the ONNX name of the smaller value that v was broadcast from, reshaped to align with v's
// last axes. It reports false if v is not the result of a broadcast. ONNX's arithmetic operators broadcast
// implicitly and without a copy, so using the smaller value lets a bias be exported as a single Add.
func (w *writer) beforeBroadcast(v nn.Value) (string, bool) {
	shape := slices.Clone(v.Shape)
	found := false
	for {
		from, full := w.origin(v)
		if _, ok := from.op.(op.Broadcast); !ok {
			break
		}
		// Only axes of size 1 may have been added or removed since the broadcast.
		a, b := longAxes(shape), longAxes(full.Shape)
		if !slices.EqualFunc(a, b, func(i, j int) bool { return shape[i] == full.Shape[j] }) {
			break
		}
		v = from.operands[0]
		for k, i := range a {
			shape[i] = v.Shape[b[k]]
		}
		found = true
	}
	if !found {
		return "", false
	}
	for len(shape) > 0 && shape[0] == 1 { // runtimes fuse a bias with its product if it is a vector
		shape = shape[1:]
	}
	return w.shaped(v, shape...), true
}

// longAxes returns the axes of s whose size is not 1.
func longAxes(s nn.Shape) []int {
	return slices.DeleteFunc(span(0, len(s)), func(axis int) bool { return s[axis] == 1 })
}

// comparison returns a write function for an ONNX comparison operator, such as Less, whose result is 1 where the
// comparison holds and 0 elsewhere. If the argument not is true, the result is inverted.
func comparison(operator string, not bool) write {
	return func(w *writer, in []string, _ []nn.Value) string {
		holds := w.apply(operator, in...)
		if not {
			holds = w.apply("Not", holds)
		}
		return w.cast(holds, onnx.Float32)
	}
}
