package graph

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// withoutStabilization disables gorgonia's rewriting of formulas for numerical stability, and returns a function
// that restores the setting. That rewriting modifies nodes that are also used elsewhere: after Log(p), where p is a
// SoftMax, p itself holds logarithms. The function rewrite in this file does the same job without that bug.
func withoutStabilization() (restore func()) {
	x := G.NewScalar(G.NewGraph(), tensor.Float32, G.WithName("x"))
	if on := G.Must(G.Neg(G.Must(G.Neg(x)))) == x; !on { // gorgonia has no getter
		return func() {}
	}
	G.UseNonStable()
	return G.UseStabilization
}

// rewrite replaces formulas that overflow or cancel with stable ones, fuses G.Conv2d and corrects G.Norm.
// The nodes must be sorted operands first.
func rewrite(sorted G.Nodes) {
	for _, n := range sorted {
		if n.Dtype() != tensor.Float32 {
			continue
		}
		better := rewritten(n)
		if better != nil && op.Shape(better.Shape()).Equal(op.Shape(n.Shape())) {
			replace(n, better)
		}
	}
}

// rewritten returns a node that computes n in a more stable, faster or corrected form, or nil if there is none.
func rewritten(n *G.Node) *G.Node {
	if typeOf(n) == "transposeOp" {
		return rewrittenConvolution(n)
	}
	in := childrenOf(n)
	switch functionOf(n) {
	case "ln":
		return rewrittenLog(in[0])
	case "log1p":
		return rewrittenLog1p(in[0])
	case "-":
		if x := argument(in[0], "exp"); x != nil && isOne(in[1]) {
			return G.Must(G.Expm1(x))
		}
	case "^":
		return rewrittenNorm(in[0], in[1])
	}
	return nil
}

// rewrittenLog returns a stable form of log(y), or nil.
func rewrittenLog(y *G.Node) *G.Node {
	in := childrenOf(y)
	if typeOf(y) == "softmaxOp" && !softmaxOf(stockNode{y}).Log {
		// G.LogSoftMax would return y, which has the same hash.
		return G.Must(Apply(op.SoftmaxAlong{Axis: softmaxOf(stockNode{y}).Axis, Log: true}, in[0]))
	}
	var x *G.Node // y is 1 + x
	switch f := functionOf(y); {
	case f == "sigmoid":
		return G.Must(G.Neg(G.Must(G.Softplus(G.Must(G.Neg(in[0]))))))
	case f == "+" && isOne(in[0]):
		x = in[1]
	case f == "+" && isOne(in[1]):
		x = in[0]
	case f == "-" && isOne(in[0]):
		x = G.Must(G.Neg(in[1]))
	default:
		return nil
	}
	if better := rewrittenLog1p(x); better != nil {
		return better
	}
	return G.Must(G.Log1p(x))
}

// rewrittenLog1p returns a stable form of log(1 + y), or nil.
func rewrittenLog1p(y *G.Node) *G.Node {
	if x := argument(y, "exp"); x != nil {
		return G.Must(G.Softplus(x))
	}
	if x := argument(argument(y, "neg"), "sigmoid"); x != nil {
		return G.Must(G.Neg(G.Must(G.Softplus(x))))
	}
	return nil
}

// rewrittenNorm corrects the p-norm that G.Norm builds for an odd p. gorgonia computes (Σ xᵖ)^(1/p), without taking
// the absolute value of x. The arguments are the base and the exponent of the outer power. It returns the corrected
// norm, or nil if they belong to any other formula.
func rewrittenNorm(sum, root *G.Node) *G.Node {
	if typeOf(sum) != "sumOp" || functionOf(childrenOf(sum)[0]) != "^" {
		return nil
	}
	power := childrenOf(childrenOf(sum)[0])
	p, axes := scalarOf(power[1]), stockNode{sum}.ints("along")
	if math.Mod(float64(p), 2) != 1 || scalarOf(root) != 1/p || len(axes) != 1 || argument(power[0], "abs") != nil {
		return nil
	}
	return G.Must(G.Norm(G.Must(G.Abs(power[0])), axes[0], int(p)))
}

// rewrittenConvolution recognizes the nodes of G.Conv2d, which multiplies a matrix of patches by the filters,
// and returns op.Conv2D instead. That needs less memory and has GPU kernels.
func rewrittenConvolution(n *G.Node) *G.Node {
	chain := G.Nodes{n}
	for _, t := range []string{"reshapeOp", "linAlgBinOp", "reshapeOp", "im2colOp"} {
		next := childrenOf(chain[len(chain)-1])[0]
		if typeOf(next) != t {
			return nil
		}
		chain = append(chain, next)
	}
	product, patches := chain[2], chain[4]
	x, matrix, p := childrenOf(patches)[0], childrenOf(product)[1], patchesOf(stockNode{patches})
	if !slices.Equal(stockNode{n}.ints("pattern"), []int{0, 3, 1, 2}) || product.Op().String() != "A × Bᵀ" ||
		typeOf(matrix) != "reshapeOp" || matrix.Shape()[1] != patches.Shape()[3] {
		return nil
	}
	filter := childrenOf(matrix)[0]
	if !slices.Equal(filter.Shape(), []int{matrix.Shape()[0], x.Shape()[1], p.Kernel[0], p.Kernel[1]}) {
		return nil
	}
	direct, err := Apply(op.Conv2D{Stride: p.Stride, Padding: p.Pad, Dilation: p.Dilation}, x, filter)
	if err != nil {
		return nil
	}
	return direct
}

// argument returns x if n is f(x), and nil otherwise. n may be nil.
func argument(n *G.Node, f string) *G.Node {
	if n == nil || functionOf(n) != f {
		return nil
	}
	return childrenOf(n)[0]
}

// scalarOf returns the value of n if it is a float32 constant, and NaN otherwise.
func scalarOf(n *G.Node) float32 {
	if typeOf(n) == "constantScalar" {
		if x, ok := n.Value().(*G.F32); ok {
			return float32(*x)
		}
	}
	return float32(math.NaN())
}

func isOne(n *G.Node) bool { return scalarOf(n) == 1 }
