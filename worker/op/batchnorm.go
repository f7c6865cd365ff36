package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// BatchNorm normalizes each channel, then multiplies it by a gain and adds an offset. The input x has shape batch ×
// channels or batch × channels × height × width. The operands are:
//
//	x, mask, moments, gain, offset, mean, variance
//
// In training, BatchNorm uses the batch statistics in moments, which BatchMoments computes from x, mask and mean.
// Rows are weighted by the mask. The gradient of x includes the terms that flow through the statistics, so moments
// gets no gradient of its own. In evaluation, BatchNorm uses the running mean and variance. Track updates those
// when a step is applied.
type BatchNorm struct {
	Eps  float32 // added to the variance; 0 means 1e-5
	ReLU bool
	Sync bool // moments is all-reduced with AllSum, so Backward all-reduces its sums too
}

// Operand indices of BatchNorm and of the steps of its gradient.
const (
	bnX = iota
	bnMask
	bnMoments
	bnGain
	bnOffset
	bnMean
	bnVariance
	bnOperands
)

// Shape returns the result's shape, which is that of the input x, the first operand.
func (BatchNorm) Shape(in []Shape) (Shape, error) {
	if len(in) != bnOperands || len(in[bnX]) < 2 {
		return nil, fmt.Errorf("batch norm of %v: want x, mask, moments, gain, offset, mean and variance", in)
	}
	channels := in[bnX][1:2]
	if !in[bnMask].Equal(in[bnX][:1]) || !in[bnMoments].Equal(Shape{3, channels[0]}) {
		return nil, fmt.Errorf("batch norm of %v: want a mask of %v and moments of 3 × %d", in, in[bnX][:1], channels[0])
	}
	for _, s := range in[bnGain:] {
		if !s.Equal(channels) {
			return nil, fmt.Errorf("batch norm of %v: gain, offset, mean and variance must each have %d channels", in, channels[0])
		}
	}
	return in[bnX], nil
}

// Backward first computes per-channel sums, which are the gradients of gain and offset. A second pass over x
// computes the gradient of x.
func (b BatchNorm) Backward([]Shape) Backward {
	var to Backward
	grad := Given
	if b.ReLU {
		to.Steps = append(to.Steps, Step{ReLUGradient{}, []Ref{Result, Given}})
		grad = Earlier(0)
	}
	sums, eps := len(to.Steps), b.eps()
	all := sums // the step whose sums cover the same rows as the moments
	to.Steps = append(to.Steps, Step{batchNormSums{eps}, []Ref{bnX, bnMask, bnMoments, bnMean, grad}})
	if b.Sync {
		to.Steps = append(to.Steps, Step{AllSum{}, []Ref{Earlier(sums)}})
		all++
	}
	to.Steps = append(to.Steps,
		Step{batchNormGradX{eps}, []Ref{bnX, bnMask, bnMoments, bnMean, grad, bnGain, Earlier(all)}},
		Step{matrixRow{0}, []Ref{Earlier(sums)}},
		Step{matrixRow{1}, []Ref{Earlier(sums)}},
	)
	to.Of = []int{all + 1, None, None, all + 3, all + 2, None, None}
	return to
}

func (b BatchNorm) eps() float32 {
	if b.Eps == 0 {
		return 1e-5
	}
	return b.Eps
}

// Run normalizes the input on the CPU, with the batch statistics in training and the running statistics in
// evaluation.
func (b BatchNorm) Run(c *Call) {
	parallel.For(c.Out.Shape[1], c.passes(2), bind(b, c), normalizeChannels)
}

// normalizeChannels computes the result of BatchNorm for the channels [lo, hi).
func normalizeChannels(c bound[BatchNorm], t *parallel.Thread, lo, hi int) {
	rows, channels, pixels := planes(c.In[bnX].Shape)
	gain, offset := c.In[bnGain].Data, c.In[bnOffset].Data
	mean, variance := c.In[bnMean].Data, c.In[bnVariance].Data
	factors := c.workspace(t).Doubles(2 * channels)
	scale, shift := factors[:channels], factors[channels:]
	for k := lo; k < hi; k++ {
		m, dev := float64(mean[k]), 1/math.Sqrt(float64(variance[k])+float64(c.op.eps()))
		if c.Draw.Train {
			m, dev = deviation(c.In[bnMoments].Data, mean, k, c.op.eps())
		}
		scale[k] = float64(gain[k]) * dev
		shift[k] = float64(offset[k]) - m*scale[k]
	}
	for r := range rows {
		x, out := c.In[bnX].Data[(r*channels+lo)*pixels:], c.Out.Data[(r*channels+lo)*pixels:]
		for k := lo; k < hi; k++ {
			if c.op.ReLU {
				vec.AffineReLU(out[:pixels], x, float32(scale[k]), float32(shift[k]))
			} else {
				vec.Affine(out[:pixels], x, float32(scale[k]), float32(shift[k]))
			}
			x, out = x[pixels:], out[pixels:]
		}
	}
}

// deviation returns the batch mean of channel k and the reciprocal of its standard deviation.
func deviation(moments, shift []float32, k int, eps float32) (mean, inverse float64) {
	channels := len(shift)
	weight := float64(moments[k])
	if weight == 0 { // all rows are padding
		return float64(shift[k]), 0
	}
	m := float64(moments[channels+k]) / weight
	v := max(0, float64(moments[2*channels+k])/weight-m*m)
	return float64(shift[k]) + m, 1 / math.Sqrt(v+float64(eps))
}

// batchNormSums computes two sums per channel: that of the output gradient g, and that of g times the normalized x.
// The result has shape 2 × channels.
type batchNormSums struct{ eps float32 }

func (batchNormSums) Shape(in []Shape) (Shape, error) { return Shape{2, in[0][1]}, nil }

func (batchNormSums) Backward(in []Shape) Backward { return constant(in) }

func (o batchNormSums) Run(c *Call) {
	parallel.For(c.Out.Shape[1], c.passes(2), bind(o, c), channelSums)
}

// channelSums computes the result of batchNormSums for the channels [lo, hi).
func channelSums(c bound[batchNormSums], t *parallel.Thread, lo, hi int) {
	rows, channels, pixels := planes(c.In[0].Shape)
	mask, moments, shift := c.In[1].Data, c.In[2].Data, c.In[3].Data
	factors := c.workspace(t).Doubles(4 * channels)
	sums, mean, inverse := factors[:2*channels], factors[2*channels:3*channels], factors[3*channels:]
	clear(sums[2*lo : 2*hi])
	for k := lo; k < hi; k++ {
		mean[k], inverse[k] = deviation(moments, shift, k, c.op.eps)
	}
	for r := range rows {
		x, g := c.In[0].Data[(r*channels+lo)*pixels:], c.In[4].Data[(r*channels+lo)*pixels:]
		for k := lo; k < hi; k++ {
			var plain, along float32
			if mask[r] != 0 {
				plain, along = vec.SumsAbout(x[:pixels], g, float32(mean[k]))
			} else {
				plain, along = sumsAboutPadding(x[:pixels], g, float32(mean[k]))
			}
			sums[2*k] += float64(plain)
			sums[2*k+1] += float64(along)
			x, g = x[pixels:], g[pixels:]
		}
	}
	for k := lo; k < hi; k++ {
		c.Out.Data[k] = float32(sums[2*k])
		c.Out.Data[channels+k] = float32(sums[2*k+1] * inverse[k])
	}
}

// sumsAboutPadding returns Σ g and Σ g·(x - mean) for a row that only pads the batch, where x is the batch norm's
// input and g is its output gradient. Unlike vec.SumsAbout, it skips the elements where g is 0, because x may hold
// any value there.
func sumsAboutPadding(x, g []float32, mean float32) (plain, along float32) {
	for i, v := range g[:len(x)] {
		if v != 0 {
			plain += v
			along += v * (x[i] - mean)
		}
	}
	return plain, along
}

// batchNormGradX computes the gradient of a batch norm's input x:
//
//	gain/σ · (g - mask/n · (Σ g + x̂ · Σ g·x̂))
//
// Here g is the output gradient, σ is the batch standard deviation, x̂ is the normalized x, and mask is the row's
// weight. The count n is the mask-weighted number of pixels in all rows.
type batchNormGradX struct{ eps float32 }

func (batchNormGradX) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (batchNormGradX) Backward(in []Shape) Backward { return constant(in) }

func (o batchNormGradX) Run(c *Call) {
	parallel.For(c.Out.Shape[1], c.passes(2), bind(o, c), channelGradients)
}

// channelGradients computes the result of batchNormGradX for the channels [lo, hi).
func channelGradients(c bound[batchNormGradX], t *parallel.Thread, lo, hi int) {
	rows, channels, pixels := planes(c.In[0].Shape)
	mask, moments, shift := c.In[1].Data, c.In[2].Data, c.In[3].Data
	gain, sums := c.In[5].Data, c.In[6].Data
	factors := c.workspace(t).Doubles(3 * channels)
	ofG, ofX, plain := factors[:channels], factors[channels:2*channels], factors[2*channels:]
	for k := lo; k < hi; k++ {
		mean, inverse := deviation(moments, shift, k, c.op.eps)
		ofG[k] = float64(gain[k]) * inverse
		if n := float64(moments[k]) * float64(pixels); n > 0 {
			ofX[k] = -ofG[k] / n * float64(sums[channels+k]) * inverse
			plain[k] = -ofG[k]/n*float64(sums[k]) - ofX[k]*mean
		} else {
			ofX[k], plain[k] = 0, 0
		}
	}
	for r := range rows {
		weight, at := float64(mask[r]), (r*channels+lo)*pixels
		x, g, out := c.In[0].Data[at:], c.In[4].Data[at:], c.Out.Data[at:]
		for k := lo; k < hi; k++ {
			if weight == 0 { // padding: x may be anything
				vec.Scale(out[:pixels], g, float32(ofG[k]))
			} else {
				vec.Combine(out[:pixels], g, x, float32(ofG[k]), float32(weight*ofX[k]), float32(weight*plain[k]))
			}
			x, g, out = x[pixels:], g[pixels:], out[pixels:]
		}
	}
}

// matrixRow extracts one row of a matrix.
type matrixRow struct{ row int }

func (matrixRow) Shape(in []Shape) (Shape, error) { return in[0][1:], nil }

func (matrixRow) Backward(in []Shape) Backward { return constant(in) }

func (o matrixRow) Run(c *Call) { copy(c.Out.Data, c.In[0].Data[o.row*len(c.Out.Data):]) }
