package translate

import (
	"github.com/gorun-ml/gorun/worker/op"
)

// tiesOf returns the axis mapping ("ties") of an operator of package op. Entry [i][a] is the axis of the result
// that corresponds, index for index, to axis a of operand i. If there is no such axis, the entry is the constant
// free (see rowLayout). For an unknown operator tiesOf returns nil, which means that any output may depend on any
// input.
func tiesOf(o op.Op, in []op.Shape) [][]int {
	switch o := o.(type) {
	case op.Pointwise, op.ReLU, op.Tanh, op.Sigmoid, op.SiLU, op.GELU, op.Scale, op.Copy,
		op.Add, op.Mul, op.Pairwise, op.Broadcast:
		return fromTheEnd(in)
	case op.Softmax, op.LayerNorm:
		return aligned(in, len(in[0])-1)
	case op.SoftmaxAlong:
		return aligned(in, o.Axis)
	case op.Linear, packedLinear:
		return aligned(in, len(in[0])-1)
	case op.Product:
		return productTies(in)
	case fixedConv, op.Conv2D, op.ConvTranspose2D, op.MaxPool2D, op.AvgPool2D, op.GlobalAvgPool2D, op.Attention:
		return firstOnly(in)
	case op.BatchNorm:
		ties := firstOnly(in)
		ties[1][0] = 0 // the row mask
		return ties
	case op.Slice:
		return aligned(in, o.Axis)
	case op.Concat:
		ties := make([][]int, len(in))
		for i, s := range in {
			ties[i] = identity(len(s), o.Axis)
		}
		return ties
	case op.Gather:
		return [][]int{identity(len(in[0]), o.Axis), none(len(in[1]))}
	case op.Embedding:
		return [][]int{none(len(in[0])), identity(len(in[1]))}
	case op.Transpose:
		axes := o.Axes.List()
		tied := make([]int, len(axes))
		for to, from := range axes {
			tied[from] = to
		}
		return [][]int{tied}
	case op.Sum:
		return reducedTies(len(in[0]), o.Axes.List(), o.Keep)
	case op.Max:
		return reducedTies(len(in[0]), o.Axes.List(), o.Keep)
	}
	return nil
}

// identity returns the axis mapping (see tiesOf) in which each of an operand's n axes corresponds to the same axis of
// the result. The axes listed in but correspond to no axis of the result.
func identity(n int, but ...int) []int {
	ties := make([]int, n)
	for i := range ties {
		ties[i] = i
	}
	for _, a := range but {
		ties[a] = free
	}
	return ties
}

// none returns the axis mapping (see tiesOf) of an operand with n axes, none of which corresponds to an axis of the
// result.
func none(n int) []int {
	ties := make([]int, n)
	for i := range ties {
		ties[i] = free
	}
	return ties
}

// aligned returns the axis mapping (see tiesOf) in which each axis of the first operand, apart from the listed
// exceptions, corresponds to the same axis of the result. The axes of the other operands correspond to none.
func aligned(in []op.Shape, but ...int) [][]int {
	ties := [][]int{identity(len(in[0]), but...)}
	for _, s := range in[1:] {
		ties = append(ties, none(len(s)))
	}
	return ties
}

// firstOnly returns the axis mapping (see tiesOf) in which only the first operand's batch axis carries over to the
// result, as in a convolution.
func firstOnly(in []op.Shape) [][]int {
	ties := make([][]int, len(in))
	for i, s := range in {
		ties[i] = none(len(s))
	}
	ties[0][0] = 0
	return ties
}

// fromTheEnd returns the axis mapping (see tiesOf) of operands that are broadcast by NumPy's rules, which align
// their last axes.
func fromTheEnd(in []op.Shape) [][]int {
	most := 0
	for _, s := range in {
		most = max(most, len(s))
	}
	ties := make([][]int, len(in))
	for i, s := range in {
		ties[i] = make([]int, len(s))
		for a := range s {
			ties[i][a] = most - len(s) + a
		}
	}
	return ties
}

// reducedTies returns the axis mapping (see tiesOf) of reducing an n-dimensional operand over the given axes.
func reducedTies(n int, axes []int, keep bool) [][]int {
	ties, to := none(n), 0
	gone := make([]bool, n)
	for i := range gone {
		gone[i] = len(axes) == 0
	}
	for _, a := range axes {
		gone[a] = true
	}
	for i := range ties {
		if !gone[i] {
			ties[i] = to
		}
		if !gone[i] || keep {
			to++
		}
	}
	return [][]int{ties}
}

// productTies returns the axis mapping (see tiesOf) of a batched matrix multiplication: all axes carry over to the
// result except the contracted ones.
func productTies(in []op.Shape) [][]int {
	ties := fromTheEnd(in)
	a, b := ties[0], ties[1]
	a[len(a)-1] = free
	b[len(b)-2] = free
	return ties
}
