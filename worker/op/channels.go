package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// planes interprets s as rows × channels × pixels, where the pixels may span any number of dimensions.
func planes(s Shape) (rows, channels, pixels int) {
	return s[0], s[1], Shape(s[2:]).Size()
}

// SumChannels sums over all dimensions except the channels, so that batch × channels × … becomes channels.
type SumChannels struct{}

// Shape returns the result's shape: a vector with one element per channel.
func (SumChannels) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) < 2 {
		return nil, fmt.Errorf("sum of the channels of %v: want one operand of rows × channels and pixels", in)
	}
	return Shape{in[0][1]}, nil
}

// Backward returns no gradient, because SumChannels is used only in backward passes.
func (SumChannels) Backward(in []Shape) Backward { return constant(in) }

// Run computes the sums in one pass.
func (SumChannels) Run(c *Call) {
	parallel.For(len(c.Out.Data), c.passes(1), c, func(c *Call, t *parallel.Thread, lo, hi int) {
		rows, channels, pixels := planes(c.In[0].Shape)
		sums := c.workspace(t).Doubles(channels)
		clear(sums[lo:hi])
		for r := range rows {
			for k := lo; k < hi; k++ {
				sums[k] += float64(vec.Sum(c.In[0].Data[(r*channels+k)*pixels:][:pixels]))
			}
		}
		for k := lo; k < hi; k++ {
			c.Out.Data[k] = float32(sums[k])
		}
	})
}
