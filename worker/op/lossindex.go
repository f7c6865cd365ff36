package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// CrossEntropyIndex is like CrossEntropy, with class indices as labels. The shapes of logits and labels are batch ×
// classes and batch, or batch × T × classes and batch × T. A row's loss is the mean over its positions. Positions
// with a negative label are ignored.
type CrossEntropyIndex struct{}

// Shape returns a shape with one loss per row.
func (CrossEntropyIndex) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 {
		return nil, fmt.Errorf("cross-entropy with class indices: %d operands, want 2", len(in))
	}
	logits, labels := in[0], in[1]
	if len(logits) < 2 || !logits[:len(logits)-1].Equal(labels) {
		return nil, fmt.Errorf("cross-entropy with class indices of %v: want rows × … × classes and rows × …", in)
	}
	return Shape{logits[0]}, nil
}

// Backward returns the gradient computation for the logits. The labels have no gradient.
func (CrossEntropyIndex) Backward([]Shape) Backward {
	return Backward{[]Step{{crossEntropyIndexGradient{}, []Ref{0, 1, Given}}}, []int{0, None}}
}

// Run computes each row's cross-entropy loss on the CPU, in two passes over the logits.
func (CrossEntropyIndex) Run(c *Call) {
	parallel.For(len(c.Out.Data), c.passes(3), c, func(c *Call, _ *parallel.Thread, lo, hi int) {
		classes, positions := classesAndPositions(c.In[0].Shape)
		logits, labels := c.In[0].Data[lo*positions*classes:], c.In[1].Data[lo*positions:]
		for i := lo; i < hi; i++ {
			var loss float64
			var counted int
			for range positions {
				z, y := logits[:classes], labels[0]
				logits, labels = logits[classes:], labels[1:]
				if y < 0 {
					continue
				}
				top, log := logSumExp(z)
				loss += top + log - float64(z[class(y, classes)])
				counted++
			}
			c.Out.Data[i] = float32(loss / float64(max(counted, 1)))
		}
	})
}

// crossEntropyIndexGradient computes softmax(logits) minus 1 at the label, and scales each row by the gradient of
// its loss.
type crossEntropyIndexGradient struct{}

func (crossEntropyIndexGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (crossEntropyIndexGradient) Backward(in []Shape) Backward { return constant(in) }

func (crossEntropyIndexGradient) Run(c *Call) {
	parallel.For(len(c.In[2].Data), c.passes(5), c, func(c *Call, _ *parallel.Thread, lo, hi int) {
		classes, positions := classesAndPositions(c.In[0].Shape)
		for i := lo; i < hi; i++ {
			g := c.In[2].Data[i]
			logits := c.In[0].Data[i*positions*classes : (i+1)*positions*classes]
			out := c.Out.Data[i*positions*classes : (i+1)*positions*classes]
			labels := c.In[1].Data[i*positions : (i+1)*positions]
			if g == 0 { // padding: its logits and labels may be anything
				clear(out)
				continue
			}
			g /= float32(max(countLabels(labels), 1))
			for j, y := range labels {
				z, d := logits[j*classes:(j+1)*classes], out[j*classes:(j+1)*classes]
				if y < 0 {
					clear(d)
					continue
				}
				vec.Softmax(d, z)
				vec.Scale(d, d, g)
				d[class(y, classes)] -= g
			}
		}
	})
}

// countLabels returns the number of non-negative labels. The loss ignores negative ones.
func countLabels(labels []float32) (n int) {
	for _, y := range labels {
		if y >= 0 {
			n++
		}
	}
	return n
}

// class converts a label to a class index. It panics if the label is invalid.
func class(label float32, classes int) int {
	k := int(label)
	if float32(k) != label || k >= classes {
		panic(fmt.Sprintf("label %v of %d classes: want an integer from 0 to %d, or a negative one to ignore the position",
			label, classes, classes-1))
	}
	return k
}
