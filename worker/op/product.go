package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
)

// Product is the matrix multiplication a·b. Dimensions before the last two are batch dimensions. TransA and TransB
// transpose the respective operand.
type Product struct{ TransA, TransB bool }

// Shape returns the batch dimensions followed by rows × columns.
func (p Product) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 || len(in[0]) < 2 || len(in[0]) != len(in[1]) {
		return nil, fmt.Errorf("product of %v: want two matrices, or two batches of matrices", in)
	}
	a, b := in[0], in[1]
	outer := len(a) - 2
	rows, inner := exchanged(a[outer], a[outer+1], p.TransA)
	innerB, cols := exchanged(b[outer], b[outer+1], p.TransB)
	if inner != innerB || !a[:outer].Equal(b[:outer]) {
		return nil, fmt.Errorf("product of %v (transposed %v, %v): sizes don't match", in, p.TransA, p.TransB)
	}
	return append(append(Shape{}, a[:outer]...), rows, cols), nil
}

// Backward returns the gradient computation, which is one matrix multiplication for each operand.
func (p Product) Backward([]Shape) Backward {
	var a, b Step
	a = (Step{Product{false, !p.TransB}, []Ref{Given, 1}})
	if p.TransA {
		a = Step{Product{p.TransB, true}, []Ref{1, Given}}
	}
	b = (Step{Product{!p.TransA, false}, []Ref{0, Given}})
	if p.TransB {
		b = Step{Product{true, p.TransA}, []Ref{Given, 0}}
	}
	return Backward{[]Step{a, b}, []int{0, 1}}
}

// Run multiplies the matrices.
func (p Product) Run(c *Call) {
	a, b, out := c.In[0].Shape, c.In[1].Shape, c.Out.Shape
	outer := len(out) - 2
	_, inner := exchanged(a[outer], a[outer+1], p.TransA)
	gemm.MultiplyBatch(&c.Work.Product, gemm.Product{
		M: out[outer], N: out[outer+1], K: inner, TransA: p.TransA, TransB: p.TransB, Alpha: 1,
		A: c.In[0].Data, LDA: a[outer+1], B: c.In[1].Data, LDB: b[outer+1], C: c.Out.Data, LDC: out[outer+1],
	}, out[:outer].Size(), a[outer:].Size(), b[outer:].Size(), out[outer:].Size())
}

func exchanged(a, b int, do bool) (int, int) {
	if do {
		return b, a
	}
	return a, b
}

// Transpose permutes dimensions: dimension i of the result is dimension Axes[i] of x.
type Transpose struct{ Axes Dims }

// Shape returns the operand's shape, permuted by Axes.
func (t Transpose) Shape(in []Shape) (Shape, error) {
	axes := t.Axes.List()
	if len(in) != 1 || len(in[0]) != len(axes) {
		return nil, fmt.Errorf("transpose of %v by %v: the number of dimensions differs", in, t.Axes)
	}
	out := make(Shape, len(axes))
	for i, axis := range axes {
		if axis < 0 || axis >= len(axes) || !t.Axes.Has(i) {
			return nil, fmt.Errorf("transpose by %v: want each axis once", t.Axes)
		}
		out[i] = in[0][axis]
	}
	return out, nil
}

// Backward applies the inverse permutation to the gradient.
func (t Transpose) Backward([]Shape) Backward {
	back := make([]int, t.Axes.n)
	for i, axis := range t.Axes.List() {
		back[axis] = i
	}
	return Backward{[]Step{{Transpose{DimsOf(back...)}, []Ref{Given}}}, []int{0}}
}

// Run computes the operator's result on the CPU, in one pass over the data.
func (t Transpose) Run(c *Call) {
	_, n := outermost(c.Out.Shape)
	parallel.For(n, c.passes(2), bind(t, c), transposeRange)
}

// outermost returns the first axis of s whose size is not 1, and that size. It returns -1 and 1 if there is none.
func outermost(s Shape) (axis, size int) {
	for i, d := range s {
		if d != 1 {
			return i, d
		}
	}
	return -1, 1
}

// transposeRange computes the indices [lo, hi) of the result's outermost axis.
func transposeRange(c bound[Transpose], _ *parallel.Thread, lo, hi int) {
	out, x := c.Out.Data, c.In[0].Data
	var w walk
	strideOut, strideX := stridesOf(c.Out.Shape), stridesOf(c.In[0].Shape)
	divided, _ := outermost(c.Out.Shape)
	for i, d := range c.Out.Shape {
		stepOut, stepX := strideOut[i], strideX[c.op.Axes.at[i]]
		if i == divided {
			d, out, x = hi-lo, out[lo*stepOut:], x[lo*stepX:]
		}
		w.add(d, stepOut, stepX)
	}
	n, _, stepX := w.inner()
	w.rows(func(i, j int) {
		row := out[i : i+n]
		if stepX == 1 {
			copy(row, x[j:])
			return
		}
		for k := range row {
			row[k] = x[j]
			j += stepX
		}
	})
}
