package graph

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// rule translates (lowers) one of gorgonia's built-in operators to operators of package op.
type rule struct {
	call  string // the function that makes such nodes, for errors
	lower func(r *recipe, n stockNode) term
}

// stock holds the rules for the built-in operators of gorgonia v0.9.18, keyed by the name of their Go type. The
// rules for G.Grad's operators are needed when a graph uses a gradient as a value.
var stock = map[string]rule{
	"elemUnaryOp":         {"an elementwise function", lowerUnary},
	"elemBinOp":           {"an elementwise operation", lowerBinary},
	"minBetween":          {"G.MinBetween", lowerMinBetween},
	"maxBetween":          {"G.MaxBetween", lowerMaxBetween},
	"dtConvOp":            {"G.ConvType", lowerConversion},
	"linAlgBinOp":         {"G.Mul or G.BatchedMatMul", lowerProduct},
	"tensordotOp":         {"G.Tensordot", lowerTensordot},
	"sumOp":               {"G.Sum or G.Mean", lowerSum},
	"maxOp":               {"G.Max", lowerMax},
	"softmaxOp":           {"G.SoftMax", lowerSoftmax},
	"sparsemaxOp":         {"G.Sparsemax", lowerSparsemax},
	"GroupNormOp":         {"G.GroupNorm", lowerGroupNorm},
	"reshapeOp":           {"G.Reshape", func(*recipe, stockNode) term { return 0 }},
	"transposeOp":         {"G.Transpose", lowerTranspose},
	"sizeOp":              {"G.SizeOf", lowerSize},
	"repeatOp":            {"G.Broadcast", lowerRepeat},
	"sliceOp":             {"G.Slice", lowerSlice},
	"concatOp":            {"G.Concat", lowerConcat},
	"byIndicesOp":         {"G.ByIndices", lowerByIndices},
	"atOp":                {"G.At", lowerAt},
	"diagFlatOp":          {"G.DiagFlat", lowerDiagFlat},
	"im2colOp":            {"G.Conv2d or G.Im2Col", lowerIm2Col},
	"maxPoolOp":           {"G.MaxPool2D", lowerMaxPool},
	"avgPoolOp":           {"G.AveragePool2D", lowerAveragePool},
	"globalAveragePoolOp": {"G.GlobalAveragePool2D", lowerGlobalAveragePool},
	"upsampleOp":          {"G.Upsample2D", lowerUpsample},
	"sliceIncrOp":         {"G.Grad", lowerSliceGradient},
	"byIndicesOpDiffOp":   {"G.Grad", lowerByIndicesGradient},
	"col2imOp":            {"G.Grad", lowerCol2Im},
	"softmaxDiffOp":       {"G.Grad", derivativeOf(lowerSoftmax)},
	"groupNormDiffOp":     {"G.Grad", derivativeOf(lowerGroupNorm)},
	"maxPoolDiffOp":       {"G.Grad", derivativeOf(lowerMaxPool)},
	"avgPoolDiffOp":       {"G.Grad", derivativeOf(lowerAveragePool)},
}

// typeOf returns the name of the Go type of n's operator if that is one of gorgonia's, and "" otherwise.
func typeOf(n *G.Node) string {
	t := reflect.TypeOf(n.Op())
	if t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil || t.PkgPath() != reflect.TypeFor[G.Node]().PkgPath() {
		return ""
	}
	return t.Name()
}

// stockNode gives access to the attributes of one of gorgonia's operators, which are unexported fields.
type stockNode struct{ *G.Node }

func (n stockNode) field(name string) reflect.Value {
	return reflect.Indirect(reflect.ValueOf(n.Op())).FieldByName(name)
}

func (n stockNode) int(name string) int { return int(n.field(name).Int()) }

func (n stockNode) pair(a, b string) [2]int { return [2]int{n.int(a), n.int(b)} }

func (n stockNode) ints(name string) []int {
	v := n.field(name)
	list := make([]int, v.Len())
	for i := range list {
		list[i] = int(v.Index(i).Int())
	}
	return list
}

// stock translates a node with one of gorgonia's own operators into the program, and returns its value. The second
// argument holds the values of the node's operands.
func (l *lowering) stock(n *G.Node, in []program.Value) (program.Value, error) {
	if o, ok := n.Op().(gradientOp); ok {
		return l.recipes[childrenOf(n)[0]].gradient(term(o.operand), in[1])
	}
	rule, known := stock[typeOf(n)]
	if !known {
		return l.builder.Apply(fallback{n}, in...)
	}
	r := newRecipe(&l.builder, in...)
	r.result = r.reshape(rule.lower(r, stockNode{n}), n.Shape()...)
	if r.err != nil {
		return 0, fmt.Errorf("%s: %w", rule.call, r.err)
	}
	if l.recipes == nil {
		l.recipes = make(map[*G.Node]*recipe)
	}
	l.recipes[n] = r
	return r.values[r.result], nil
}

// derivativeOf returns a function that translates one of the gradient operators that G.Grad creates. Its argument
// is the function that translates the corresponding forward operator.
//
// The gradient operator must have the same attributes and the same first operand as the forward operator. Its last
// operand is the gradient of the forward result.
func derivativeOf(lower func(*recipe, stockNode) term) func(*recipe, stockNode) term {
	return func(r *recipe, n stockNode) term {
		forward := newRecipe(r.builder, r.values[0])
		forward.result = lower(forward, n)
		return r.adopt(forward.gradient(0, r.values[len(childrenOf(n.Node))-1]))
	}
}

func lowerUnary(r *recipe, n stockNode) term {
	f := n.Op().String()
	if f == "invSqrt" {
		return r.unary("inv", r.unary("sqrt", 0))
	}
	return r.unary(f, 0)
}

// signs maps gorgonia's symbols for arithmetic to those of op.Pairwise, where they differ.
var signs = map[string]string{"⊙": "*", "÷": "/"}

// functionOf returns the name in package op of n's element-wise function, such as "exp" or "+", or "" if n's
// operator is not element-wise.
func functionOf(n *G.Node) string {
	if t := typeOf(n); t != "elemUnaryOp" && t != "elemBinOp" {
		return ""
	}
	f, _, _ := strings.Cut(n.Op().String(), " ")
	if sign, ok := signs[f]; ok {
		return sign
	}
	return f
}

func lowerBinary(r *recipe, n stockNode) term {
	b := term(1)
	if r.shape(0).Size() == r.shape(1).Size() { // gorgonia treats a vector as either a row or a column
		b = r.reshape(1, r.shape(0)...)
	}
	f := functionOf(n.Node)
	out := r.binary(0, f, b)
	if f == "/" && n.Dtype() != tensor.Float32 {
		return truncate(r, out)
	}
	return out
}

func truncate(r *recipe, x term) term {
	return r.binary(r.unary("sign", x), "*", r.unary("floor", r.unary("abs", x)))
}

// lowerConversion translates G.ConvType. Programs hold integers and Booleans as float32, so it only truncates or
// compares with 0.
func lowerConversion(r *recipe, n stockNode) term {
	switch {
	case n.Dtype() == tensor.Bool:
		return r.binary(0, "!=", r.scalar(0))
	case n.Dtype() != tensor.Float32 && childrenOf(n.Node)[0].Dtype() == tensor.Float32:
		return truncate(r, 0)
	}
	return 0
}

func lowerMaxBetween(r *recipe, _ stockNode) term { return larger(r, 0, 1) }

func lowerMinBetween(r *recipe, _ stockNode) term {
	return r.unary("neg", larger(r, r.unary("neg", 0), r.unary("neg", 1)))
}

// larger computes max(a, b) by max pooling over the stacked operands. Unlike a sum of masked products, this is
// correct for infinite elements. Where the two are equal, a gets the gradient.
func larger(r *recipe, a, b term) term {
	s := append(op.Shape{1}, r.shape(a)...)
	last := s[len(s)-1]
	if len(s) == 2 { // a vector may have one element per row, and only the first axis can vary in an export
		last = 1
	}
	lines := []int{s.Size() / last, 1, 1, last}
	both := r.apply(op.Concat{Axis: 2}, r.reshape(a, lines...), r.reshape(b, lines...))
	return r.apply(op.MaxPool2D{Kernel: [2]int{2, 1}}, both)
}

// lowerProduct translates gorgonia's matrix, batched matrix, matrix-vector, dot and outer products to op.Product.
// Vectors become matrices with one row or column.
func lowerProduct(r *recipe, n stockNode) term {
	left, right := r.shape(0), r.shape(1)
	switch prints := n.Op().String(); {
	case strings.Contains(prints, "⋅"):
		left, right = op.Shape{1, left.Size()}, op.Shape{right.Size(), 1}
	case strings.Contains(prints, "⊗"):
		left, right = op.Shape{left.Size(), 1}, op.Shape{1, right.Size()}
	case strings.Contains(prints, "b"): // a matrix times a vector
		right = op.Shape{right.Size(), 1}
	}
	p := op.Product{TransA: n.field("transA").Bool(), TransB: n.field("transB").Bool()}
	return r.apply(p, r.reshape(0, left...), r.reshape(1, right...))
}

// lowerTensordot translates G.Tensordot. It moves the contracted axes of the first operand to the end and those of
// the second to the front, and multiplies the resulting matrices.
func lowerTensordot(r *recipe, n stockNode) term {
	a, b := r.shape(0), r.shape(1)
	aAxes, bAxes := n.ints("aAxes"), n.ints("bAxes")
	inner := 1
	for _, axis := range aAxes {
		inner *= a[axis]
	}
	left := r.reshape(r.transpose(0, append(otherAxes(len(a), aAxes), aAxes...)...), a.Size()/inner, inner)
	right := r.reshape(r.transpose(1, append(bAxes, otherAxes(len(b), bAxes)...)...), inner, b.Size()/inner)
	return r.apply(op.Product{}, left, right)
}

func otherAxes(rank int, axes []int) (others []int) {
	for axis := range rank {
		if !slices.Contains(axes, axis) {
			others = append(others, axis)
		}
	}
	return others
}

func lowerSum(r *recipe, n stockNode) term {
	return r.apply(op.Sum{Axes: op.DimsOf(n.ints("along")...)}, 0)
}

func lowerMax(r *recipe, n stockNode) term {
	return r.apply(op.Max{Axes: op.DimsOf(n.ints("along")...)}, 0)
}

// axis returns the operator's axis for an operand of shape x, where a negative one counts from the end.
func (n stockNode) axis(x op.Shape) int {
	axis := n.int("axis")
	if axis < 0 {
		axis += len(x)
	}
	return axis
}

func softmaxOf(n stockNode) op.SoftmaxAlong {
	s := op.SoftmaxAlong{Axis: n.axis(op.Shape(n.Shape())), Log: n.field("isLog").Bool()}
	if n.int("axis") == -1 && n.Shape().IsColVec() { // gorgonia treats a column as a vector
		s.Axis = 0
	}
	return s
}

func lowerSoftmax(r *recipe, n stockNode) term { return r.apply(softmaxOf(n), 0) }

// lowerSparsemax translates G.Sparsemax. It computes max(x - τ, 0), where τ makes each vector along the axis add up
// to 1 (Martins and Astudillo, 2016). Bisection finds the elements that stay positive. τ is then computed from
// those, so that it has a gradient.
func lowerSparsemax(r *recipe, n stockNode) term {
	shape := r.shape(0)
	along := op.DimsOf(n.axis(shape))
	sum := func(x term) term { return r.apply(op.Sum{Axes: along, Keep: true}, x) }
	minus := func(x, perLine term) term { return r.binary(x, "-", r.broadcast(perLine, shape...)) }
	one := r.scalar(1)
	x := minus(0, r.apply(op.Max{Axes: along, Keep: true}, 0)) // now -1 <= τ < 0
	above := r.binary(x, "+", one)                             // x minus a lower bound of τ
	for step := float32(0.5); step >= 0x1p-24; step /= 2 {
		size := r.scalar(step)
		fits := r.binary(sum(r.apply(op.ReLU{}, r.binary(above, "-", size))), ">=", one)
		above = minus(above, r.binary(fits, "*", size))
	}
	support := r.binary(above, ">", r.scalar(0))
	x = r.binary(r.apply(op.ReLU{}, r.binary(x, "+", one)), "*", support) // shifted again, and finite where x is -Inf
	tau := r.binary(r.binary(sum(x), "-", one), "/", sum(support))
	return r.apply(op.ReLU{}, r.binary(minus(x, tau), "*", support))
}

// lowerGroupNorm translates G.GroupNorm into a layer norm over each group of channels. G.GroupNorm applies the
// scale and bias in separate nodes.
func lowerGroupNorm(r *recipe, n stockNode) term {
	s := r.shape(0)
	groups := n.int("numGroups")
	if len(s) < 2 || groups < 1 || s[1]%groups != 0 {
		return r.fail("can't divide the channels of %v into %d groups", s, groups)
	}
	size := s[1:].Size() / groups
	ones, zeros := r.constant(slices.Repeat([]float32{1}, size), size), r.constant(make([]float32, size), size)
	norm := op.LayerNorm{Eps: float32(n.field("epsilon").Float())}
	return r.apply(norm, r.reshape(0, s[0]*groups, size), ones, zeros)
}
