package op

import (
	"fmt"
	"math"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/gemm"
)

// Linear computes x·w + b, where x has shape … × in, w has shape in × out, and b has length out. The bias and the
// ReLU are fused into the matrix multiplication.
type Linear struct {
	Bias   bool // the third operand is a bias
	ReLU   bool
	TransB bool // w has shape out × in, as in PyTorch
	// Half indicates that the weight w is bfloat16, with two values packed into each float32. The operand's last
	// dimension is then half of the weight's real size. Such a weight has no gradient.
	Half bool
}

// layout is the storage format of a Linear's weight.
type layout struct{ TransB, Half bool }

func (l Linear) layout() layout { return layout{l.TransB, l.Half} }

// sizes returns a weight's input size, output size and row stride. The argument is the shape in which the weight is
// stored, which may be transposed or packed.
func (l layout) sizes(w Shape) (in, out, stride int) {
	stride = w[1]
	if l.Half {
		stride *= 2
	}
	in, out = exchanged(w[0], stride, l.TransB)
	return in, out, stride
}

// times sets the weight w as the right-hand matrix of the multiplication p, in float32 or bfloat16.
func (l layout) times(p *gemm.Product, w []float32) {
	if l.Half {
		p.B16 = unsafe.Slice((*uint16)(unsafe.Pointer(unsafe.SliceData(w))), 2*len(w))
	} else {
		p.B = w
	}
}

// Shape returns the result's shape: that of the input, with the number of output features as its last dimension.
func (l Linear) Shape(in []Shape) (Shape, error) {
	operands := 2
	if l.Bias {
		operands++
	}
	if len(in) != operands {
		return nil, fmt.Errorf("linear: %d operands, want %d", len(in), operands)
	}
	if x, w := in[0], in[1]; len(x) >= 2 && len(w) == 2 {
		inner, out, _ := l.layout().sizes(w)
		if last(x) == inner && (!l.Bias || in[2].Equal(Shape{out})) {
			return append(append(Shape{}, x[:len(x)-1]...), out), nil
		}
	}
	if l.TransB {
		return nil, fmt.Errorf("linear of %v: want rows × in, out × in and out", in)
	}
	return nil, fmt.Errorf("linear of %v: want rows × in, in × out and out", in)
}

// Backward returns the gradient computation: one matrix multiplication each for the input and the weight, and a sum
// over rows for the bias.
func (l Linear) Backward([]Shape) Backward {
	var b Backward
	grad := Given
	if l.ReLU {
		b.Steps = append(b.Steps, Step{ReLUGradient{}, []Ref{Result, Given}})
		grad = Earlier(0)
	}
	add := func(o Op, to ...Ref) {
		b.Steps, b.Of = append(b.Steps, Step{o, to}), append(b.Of, len(b.Steps))
	}
	add(linearGradX(l.layout()), grad, 1)
	switch {
	case l.Half:
		b.Of = append(b.Of, None)
	case l.TransB:
		add(linearGradW{}, grad, 0)
	default:
		add(linearGradW{}, 0, grad)
	}
	if l.Bias {
		add(SumRows{}, grad)
	}
	return b
}

// Run computes the result with one matrix multiplication.
func (l Linear) Run(c *Call) { gemm.Multiply(&c.Work.Product, l.Product(c)) }

// Product returns the matrix multiplication that Run performs, so that a caller can parallelize it.
func (l Linear) Product(c *Call) gemm.Product {
	inner, cols, stride := l.layout().sizes(c.In[1].Shape)
	p := gemm.Product{
		M: matrix(c.In[0].Shape), N: cols, K: inner, TransB: l.TransB, Alpha: 1, ReLU: l.ReLU,
		A: c.In[0].Data, LDA: inner, LDB: stride, C: c.Out.Data, LDC: cols,
	}
	l.layout().times(&p, c.In[1].Data)
	if l.Bias {
		p.Bias = c.In[2].Data
	}
	return p
}

// linearGradX computes the gradient of a Linear's input, g·wᵀ, from the output gradient g and the weight w.
type linearGradX layout

func (l linearGradX) Shape(in []Shape) (Shape, error) {
	inner, _, _ := layout(l).sizes(in[1])
	return append(append(Shape{}, in[0][:len(in[0])-1]...), inner), nil
}

func (linearGradX) Backward(in []Shape) Backward { return constant(in) }

func (l linearGradX) Run(c *Call) {
	inner, cols, stride := layout(l).sizes(c.In[1].Shape)
	p := gemm.Product{
		M: matrix(c.In[0].Shape), N: inner, K: cols, TransB: !l.TransB, Alpha: 1,
		A: c.In[0].Data, LDA: cols, LDB: stride, C: c.Out.Data, LDC: inner,
	}
	layout(l).times(&p, c.In[1].Data)
	gemm.Multiply(&c.Work.Product, p)
}

// linearGradW computes the gradient of a Linear's weight, xᵀ·g, from the input x and the output gradient g.
type linearGradW struct{}

func (linearGradW) Shape(in []Shape) (Shape, error) {
	x, g := in[0], in[1]
	return Shape{x[len(x)-1], g[len(g)-1]}, nil
}

func (linearGradW) Backward(in []Shape) Backward { return constant(in) }

func (linearGradW) Run(c *Call) {
	rows, inner, cols := matrix(c.In[0].Shape), c.Out.Shape[0], c.Out.Shape[1]
	gemm.Multiply(&c.Work.Product, gemm.Product{
		M: inner, N: cols, K: rows, TransA: true, Alpha: 1,
		A: c.In[0].Data, LDA: inner, B: c.In[1].Data, LDB: cols, C: c.Out.Data, LDC: cols,
	})
}

// Finite reports whether the weight gradient is certain to be finite, using the bound max|x| · max|g| · rows on its
// elements. It checks the bound only if the operands are much smaller than the result, as with a wide layer and a
// small batch.
func (linearGradW) Finite(c *Call) bool {
	x, g := c.In[0].Data, c.In[1].Data
	if len(x)+len(g) > len(c.Out.Data)/2 {
		return false
	}
	rows := matrix(c.In[0].Shape)
	most := float64(kernels.Largest(x)) * float64(kernels.Largest(g)) * float64(rows)
	return most < math.MaxFloat32/2 // with a margin for rounding errors
}

// matrix returns the number of rows of s when all dimensions except the last are flattened.
func matrix(s Shape) (rows int) { return Shape(s[:len(s)-1]).Size() }

// constant returns a Backward with no gradients. Operators that are used only in backward passes return it.
func constant(in []Shape) Backward {
	b := Backward{Of: make([]int, len(in))}
	for i := range b.Of {
		b.Of[i] = None
	}
	return b
}
