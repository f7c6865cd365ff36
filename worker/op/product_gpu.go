package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launches returns true, because there are GPU kernels for both float32 and bfloat16 weights.
func (Linear) Launches() bool { return true }

// Launch runs the operator on a GPU.
func (l Linear) Launch(c *Launch) error {
	inner, cols, stride := l.layout().sizes(c.In[1].Shape)
	p := cuda.Product{
		M: matrix(c.In[0].Shape), N: cols, K: inner, TransB: l.TransB, Alpha: 1, ReLU: l.ReLU,
		A: c.In[0].At, LDA: inner, B: c.In[1].At, LDB: stride, C: c.Out.At, LDC: cols,
	}
	if l.Bias {
		p.Bias = c.In[2].At
	}
	return l.layout().launchProduct(c.On, p)
}

// launchProduct enqueues p, whose right-hand matrix is a weight in this layout.
func (l layout) launchProduct(s *cuda.Stream, p cuda.Product) error {
	if l.Half {
		return cuda.MultiplyPacked(s, p)
	}
	return cuda.Multiply(s, p)
}

func (l linearGradX) Launch(c *Launch) error {
	inner, cols, stride := layout(l).sizes(c.In[1].Shape)
	return layout(l).launchProduct(c.On, cuda.Product{
		M: matrix(c.In[0].Shape), N: inner, K: cols, TransB: !l.TransB, Alpha: 1,
		A: c.In[0].At, LDA: cols, B: c.In[1].At, LDB: stride, C: c.Out.At, LDC: inner,
	})
}

func (linearGradW) Launch(c *Launch) error {
	rows, inner, cols := matrix(c.In[0].Shape), c.Out.Shape[0], c.Out.Shape[1]
	return cuda.Multiply(c.On, cuda.Product{
		M: inner, N: cols, K: rows, TransA: true, Alpha: 1,
		A: c.In[0].At, LDA: inner, B: c.In[1].At, LDB: cols, C: c.Out.At, LDC: cols,
	})
}

// Launch runs the operator on a GPU, as a batched matrix multiplication.
func (p Product) Launch(c *Launch) error {
	a, b, out := c.In[0].Shape, c.In[1].Shape, c.Out.Shape
	outer := len(out) - 2
	_, inner := exchanged(a[outer], a[outer+1], p.TransA)
	return cuda.MultiplyBatch(c.On, cuda.Product{
		M: out[outer], N: out[outer+1], K: inner, TransA: p.TransA, TransB: p.TransB, Alpha: 1,
		A: c.In[0].At, LDA: a[outer+1], B: c.In[1].At, LDB: b[outer+1], C: c.Out.At, LDC: out[outer+1],
	}, out[:outer].Size(), a[outer:].Size(), b[outer:].Size(), out[outer:].Size())
}
