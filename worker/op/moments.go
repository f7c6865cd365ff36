package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// BatchMoments is what batch normalisation has to know of a batch, as sums over rows: they
// add up over ranks as gradients do. The operands are x, rows × channels × ..., a mask of one
// weight a row, and for each channel a shift, near the mean: the running mean. The result is
// 3 × channels:
//
//	Σ weight    Σ weight · mean of (x - shift)    Σ weight · mean of (x - shift)²
//
// where the means are over a row's pixels. Without a shift the squares of a mean that is
// large beside the deviation would leave nothing of it in single precision. In evaluation,
// where nobody asks, it is 0. Nothing flows back: BatchNorm's gradient has the moments' share.
type BatchMoments struct{}

// Shape is 3 × channels.
func (BatchMoments) Shape(in []Shape) (Shape, error) {
	if len(in) != 3 || len(in[0]) < 2 || !in[1].Equal(in[0][:1]) || !in[2].Equal(in[0][1:2]) {
		return nil, fmt.Errorf("moments of %v: want rows × channels × ..., rows and channels", in)
	}
	return Shape{3, in[0][1]}, nil
}

// Backward is nothing.
func (BatchMoments) Backward(in []Shape) Backward { return constant(in) }

// Run goes over x once.
func (BatchMoments) Run(c *Call) {
	clear(c.Out.Data)
	if !c.Draw.Train {
		return
	}
	rows, channels, pixels := planes(c.In[0].Shape)
	x, mask, shift := c.In[0].Data, c.In[1].Data, c.In[2].Data
	sums := c.Work.Doubles(2 * channels)
	clear(sums)
	var weight float64
	for r := range rows {
		m := float64(mask[r])
		weight += m
		if m == 0 { // padding: it may hold anything
			x = x[channels*pixels:]
			continue
		}
		m /= float64(pixels)
		for k, s := range shift {
			sums[2*k] += m * (float64(vec.Sum(x[:pixels])) - float64(pixels)*float64(s))
			sums[2*k+1] += m * float64(vec.SumDeviations(x[:pixels], s))
			x = x[pixels:]
		}
	}
	for k := range channels {
		c.Out.Data[k] = float32(weight)
		c.Out.Data[channels+k] = float32(sums[2*k])
		c.Out.Data[2*channels+k] = float32(sums[2*k+1])
	}
}

// Track moves running statistics towards those of a batch, as torch does: by the part
// momentum, the variance as that of the population that the batch is a sample of. Moments
// are what BatchMoments has made with mean as the shift, or a multiple of that: their sum or
// average over ranks. Count is how many numbers of a channel they are of: pixels of all rows.
func Track(moments []float32, count, momentum float64, mean, variance []float32) {
	channels := len(mean)
	for k := range mean {
		weight := float64(moments[k])
		if weight == 0 {
			continue
		}
		m := float64(moments[channels+k]) / weight
		v := max(0, float64(moments[2*channels+k])/weight-m*m)
		if count > 1 {
			v *= count / (count - 1)
		}
		mean[k] += float32(momentum * m)
		variance[k] += float32(momentum * (v - float64(variance[k])))
	}
}
