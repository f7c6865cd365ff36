package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// BatchMoments computes the batch statistics for BatchNorm. They are sums over rows, so they can be all-reduced
// like gradients. The operands are x of shape batch × channels × …, a mask with one weight per row, and a
// per-channel shift close to the mean (the running mean). The result has shape 3 × channels:
//
//	Σ weight    Σ weight · mean of (x - shift)    Σ weight · mean of (x - shift)²
//
// The means are over a row's pixels. The shift prevents catastrophic cancellation in float32 when the mean is large
// compared with the standard deviation. In evaluation the result is unused, and is 0. BatchMoments has no gradient,
// because the gradient of BatchNorm already includes its contribution.
type BatchMoments struct{}

// Shape returns the result's shape, 3 × channels.
func (BatchMoments) Shape(in []Shape) (Shape, error) {
	if len(in) != 3 || len(in[0]) < 2 || !in[1].Equal(in[0][:1]) || !in[2].Equal(in[0][1:2]) {
		return nil, fmt.Errorf("moments of %v: want rows × channels × ..., rows and channels", in)
	}
	return Shape{3, in[0][1]}, nil
}

// Backward returns no gradient, because the gradient of BatchNorm already accounts for the batch statistics.
func (BatchMoments) Backward(in []Shape) Backward { return constant(in) }

// Run computes the operator's result on the CPU, in one pass over the data.
func (BatchMoments) Run(c *Call) {
	clear(c.Out.Data)
	if !c.Draw.Train {
		return
	}
	parallel.For(c.In[0].Shape[1], c.passes(2), c, channelMoments)
}

// channelMoments computes the result of BatchMoments for the channels [lo, hi).
func channelMoments(c *Call, t *parallel.Thread, lo, hi int) {
	rows, channels, pixels := planes(c.In[0].Shape)
	mask, shift := c.In[1].Data, c.In[2].Data
	sums := c.workspace(t).Doubles(2 * channels)
	clear(sums[2*lo : 2*hi])
	var weight float64
	for r := range rows {
		m := float64(mask[r])
		weight += m
		if m == 0 { // a padding row may hold any values
			continue
		}
		m /= float64(pixels)
		for k := lo; k < hi; k++ {
			x, s := c.In[0].Data[(r*channels+k)*pixels:][:pixels], shift[k]
			sums[2*k] += m * (float64(vec.Sum(x)) - float64(pixels)*float64(s))
			sums[2*k+1] += m * float64(vec.SumDeviations(x, s))
		}
	}
	for k := lo; k < hi; k++ {
		c.Out.Data[k] = float32(weight)
		c.Out.Data[channels+k] = float32(sums[2*k])
		c.Out.Data[2*channels+k] = float32(sums[2*k+1])
	}
}

// Track updates a batch norm's running mean and variance as PyTorch does. It moves them toward the batch statistics
// by the fraction momentum, and uses the unbiased variance. The argument moments is the result of BatchMoments with
// mean as the shift, either summed or averaged over ranks. The argument count is the number of elements per
// channel, over all rows.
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
