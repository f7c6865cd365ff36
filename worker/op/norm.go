package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// LayerNorm normalizes over the last dimension: (x − mean)/√(variance + Eps)·gain + offset (Ba et al. 2016). Its
// operands are x, gain and offset. An Eps of 0 means 1e-5, as in PyTorch.
type LayerNorm struct{ Eps float32 }

// Shape returns the result's shape, which is that of the first operand.
func (LayerNorm) Shape(in []Shape) (Shape, error) { return normed("layer norm", 3, in) }

// Saved returns the number of values that Run saves for the backward pass: 1/√(variance + Eps) for each row,
// followed by the means.
func (LayerNorm) Saved(in []Shape) int { return 2 * matrix(in[0]) }

// Backward returns the gradient computation for the input, gain and offset. It reads the input and the row
// statistics that Run saved.
func (LayerNorm) Backward([]Shape) Backward {
	return Backward{[]Step{
		{normGradX{Mean: true}, []Ref{Given, 0, 1, Result}},
		{normGradGain{Mean: true}, []Ref{Given, 0, Result}},
		{SumRows{}, []Ref{Given}},
	}, []int{0, 1, 2}}
}

// Run normalizes each row on the CPU, in three passes over the row.
func (l LayerNorm) Run(c *Call) {
	parallel.For(matrix(c.Out.Shape), c.passes(3), bind(l, c), func(c bound[LayerNorm], _ *parallel.Thread, lo, hi int) {
		rates, means := statistics(c.Call, true)
		gain, offset, n := c.In[1].Data, c.In[2].Data, last(c.Out.Shape)
		for r := lo; r < hi; r++ {
			x := c.In[0].Data[r*n:][:n]
			means[r] = vec.Sum(x) / float32(n)
			rates[r] = rate(vec.SumDeviations(x, means[r])/float32(n), c.op.Eps)
			vec.Normalize(c.Out.Data[r*n:][:n], x, gain, offset, means[r], rates[r])
		}
	})
}

// RMSNorm normalizes over the last dimension: x/√(mean of x² + Eps)·gain (Zhang and Sennrich 2019). Its operands
// are x and gain. An Eps of 0 means 1e-5.
type RMSNorm struct{ Eps float32 }

// Shape returns the result's shape, which is that of the first operand.
func (RMSNorm) Shape(in []Shape) (Shape, error) { return normed("RMS norm", 2, in) }

// Saved returns the number of values that Run saves for the backward pass: 1/√(mean of x² + Eps) for each row.
func (RMSNorm) Saved(in []Shape) int { return matrix(in[0]) }

// Backward returns the gradient computation for the input and the gain. It reads the input and the row statistics
// that Run saved.
func (RMSNorm) Backward([]Shape) Backward {
	return Backward{[]Step{
		{normGradX{}, []Ref{Given, 0, 1, Result}},
		{normGradGain{}, []Ref{Given, 0, Result}},
	}, []int{0, 1}}
}

// Run normalizes each row on the CPU, in two passes over the row.
func (r RMSNorm) Run(c *Call) {
	parallel.For(matrix(c.Out.Shape), c.passes(2), bind(r, c), func(c bound[RMSNorm], _ *parallel.Thread, lo, hi int) {
		rates, _ := statistics(c.Call, false)
		gain, n := c.In[1].Data, last(c.Out.Shape)
		for i := lo; i < hi; i++ {
			x := c.In[0].Data[i*n:][:n]
			rates[i] = rate(vec.SumSquares(x)/float32(n), c.op.Eps)
			vec.Normalize(c.Out.Data[i*n:][:n], x, gain, nil, 0, rates[i])
		}
	})
}

// normGradX computes the gradient of a normalization's input. Its operands are the output gradient, x, the gain and
// the forward result, of which it reads only the saved data.
type normGradX struct{ Mean bool }

func (normGradX) Shape(in []Shape) (Shape, error) { return in[1], nil }

func (normGradX) Backward(in []Shape) Backward { return constant(in) }

func (normGradX) InPlace() {}

func (o normGradX) Run(c *Call) {
	parallel.For(matrix(c.Out.Shape), c.passes(3), bind(o, c), func(c bound[normGradX], _ *parallel.Thread, lo, hi int) {
		rates, means := statistics(c.Call, c.op.Mean)
		gain, n := c.In[2].Data, last(c.Out.Shape)
		for r := lo; r < hi; r++ {
			g, x := c.In[0].Data[r*n:][:n], c.In[1].Data[r*n:][:n]
			mean, rate := float32(0), rates[r]
			if c.op.Mean {
				mean = means[r]
			}
			sum, product := vec.NormSums(x, gain, g, mean, rate)
			if !c.op.Mean {
				sum = 0
			}
			vec.NormGradient(c.Out.Data[r*n:][:n], x, gain, g, mean, rate, sum/float32(n), product/float32(n))
		}
	})
}

// normGradGain computes the gradient of a LayerNorm's or RMSNorm's gain. Its operands are the output gradient, the
// input and the forward result, of which it reads only the saved data.
type normGradGain struct{ Mean bool }

func (normGradGain) Shape(in []Shape) (Shape, error) { return Shape{last(in[1])}, nil }

func (normGradGain) Backward(in []Shape) Backward { return constant(in) }

func (o normGradGain) Run(c *Call) {
	rates, means := statistics(c, o.Mean)
	out := c.Out.Data
	clear(out)
	n := len(out)
	for r, rate := range rates {
		mean := float32(0)
		if o.Mean {
			mean = means[r]
		}
		vec.AddNormalized(out, c.In[1].Data[r*n:][:n], c.In[0].Data[r*n:][:n], mean, rate)
	}
}

// statistics returns the per-row reciprocal standard deviations and means that a LayerNorm or RMSNorm saves in
// c.Saved.
func statistics(c *Call, withMeans bool) (rates, means []float32) {
	if !withMeans {
		return c.Saved, nil
	}
	rows := len(c.Saved) / 2
	return c.Saved[:rows], c.Saved[rows:]
}

func rate(variance, eps float32) float32 {
	if eps == 0 {
		eps = 1e-5
	}
	return float32(1 / math.Sqrt(float64(variance)+float64(eps)))
}

// normed checks the operands of a normalization and returns the shape of the first. The other operands must be
// vectors as long as its last dimension.
func normed(name string, operands int, in []Shape) (Shape, error) {
	if len(in) != operands || len(in[0]) < 2 {
		return nil, fmt.Errorf("%s of %v: want %d operands, the first with at least 2 dimensions", name, in, operands)
	}
	for _, s := range in[1:] {
		if len(s) != 1 || s[0] != last(in[0]) {
			return nil, fmt.Errorf("%s of %v: want parameters of length %d, the last dimension of the input", name, in, last(in[0]))
		}
	}
	return in[0], nil
}
