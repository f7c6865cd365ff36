package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// CrossEntropy computes -Σ labels·log(softmax(logits)) for each row. Both operands have shape batch × classes, and
// the labels of a row sum to 1 (one-hot labels, for example). If there are more dimensions between batch and
// classes, a row's loss is the mean over them. The softmax and the logarithm are fused to avoid overflow: log
// softmax(z)ᵢ = zᵢ - max z - log Σ exp(z - max z).
type CrossEntropy struct{}

// Shape returns a shape with one loss per row.
func (CrossEntropy) Shape(in []Shape) (Shape, error) { return onePerRow("cross-entropy", in) }

// Backward returns the gradient computation for the logits. The labels have no gradient.
func (CrossEntropy) Backward([]Shape) Backward {
	return Backward{[]Step{{crossEntropyGradient{}, []Ref{0, 1, Given}}}, []int{0, None}}
}

// Run computes each row's cross-entropy loss on the CPU, in two passes over the logits.
func (CrossEntropy) Run(c *Call) {
	classes, positions := classesAndPositions(c.In[0].Shape)
	logits, labels := c.In[0].Data, c.In[1].Data
	for i := range c.Out.Data {
		var loss float64
		for range positions {
			z, y := logits[:classes], labels[:classes]
			logits, labels = logits[classes:], labels[classes:]
			top, log := logSumExp(z)
			for j, v := range z {
				if y[j] != 0 {
					loss -= float64(y[j]) * (float64(v) - top - log)
				}
			}
		}
		c.Out.Data[i] = float32(loss / float64(positions))
	}
}

// crossEntropyGradient computes softmax(logits)·Σ labels - labels, and scales each row by the gradient of its loss.
type crossEntropyGradient struct{}

func (crossEntropyGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (crossEntropyGradient) Backward(in []Shape) Backward { return constant(in) }

func (crossEntropyGradient) Run(c *Call) {
	classes, positions := classesAndPositions(c.In[0].Shape)
	logits, labels, out := c.In[0].Data, c.In[1].Data, c.Out.Data
	for _, g := range c.In[2].Data {
		if g == 0 { // padding: its logits may be anything
			clear(out[:classes*positions])
			logits, labels, out = logits[classes*positions:], labels[classes*positions:], out[classes*positions:]
			continue
		}
		g /= float32(positions)
		for range positions {
			z, y, d := logits[:classes], labels[:classes], out[:classes]
			logits, labels, out = logits[classes:], labels[classes:], out[classes:]
			vec.Softmax(d, z)
			vec.Scale(d, d, g*vec.Sum(y))
			vec.AddScaled(d, y, -g)
		}
	}
}

// SquaredError computes ½ Σ (y - target)² for each row. Both operands have the same shape.
type SquaredError struct{}

// Shape returns a shape with one loss per row.
func (SquaredError) Shape(in []Shape) (Shape, error) { return onePerRow("squared error", in) }

// Backward returns the gradient computation for the predictions, the first operand. The targets have no gradient.
func (SquaredError) Backward([]Shape) Backward {
	return Backward{[]Step{{squaredErrorGradient{}, []Ref{0, 1, Given}}}, []int{0, None}}
}

// Run computes the operator's result on the CPU, in one pass over the data.
func (SquaredError) Run(c *Call) {
	y, target, rows := c.In[0].Data, c.In[1].Data, len(c.Out.Data)
	width := len(y) / rows
	for i := range c.Out.Data {
		var loss float64
		for j, v := range y[i*width : (i+1)*width] {
			d := float64(v) - float64(target[i*width+j])
			loss += d * d / 2
		}
		c.Out.Data[i] = float32(loss)
	}
}

// squaredErrorGradient is the gradient of SquaredError. It computes prediction - target, and scales each row by the
// gradient of its loss.
type squaredErrorGradient struct{}

func (squaredErrorGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (squaredErrorGradient) Backward(in []Shape) Backward { return constant(in) }

func (squaredErrorGradient) Run(c *Call) {
	y, target, rows := c.In[0].Data, c.In[1].Data, len(c.In[2].Data)
	width := len(y) / rows
	for i, g := range c.In[2].Data {
		for j := i * width; j < (i+1)*width; j++ {
			c.Out.Data[j] = 0
			if g != 0 {
				c.Out.Data[j] = g * (y[j] - target[j])
			}
		}
	}
}

// onePerRow checks that there are two operands of the same shape, and returns a shape with one element per row.
func onePerRow(name string, in []Shape) (Shape, error) {
	s, err := alike(name, 2, in)
	if err != nil {
		return nil, err
	}
	if len(s) < 2 {
		return nil, fmt.Errorf("%s of %v: want rows × … × classes", name, in)
	}
	return Shape{s[0]}, nil
}

// classesAndPositions returns the size of the last dimension of logits, and the number of positions per row.
func classesAndPositions(logits Shape) (classes, positions int) {
	classes = logits[len(logits)-1]
	return classes, logits[1 : len(logits)-1].Size()
}

// logSumExp returns max z and log Σ exp(z - max z).
func logSumExp(z []float32) (top, log float64) {
	most := vec.Max(z)
	return float64(most), math.Log(float64(vec.SumExp(z, most)))
}
