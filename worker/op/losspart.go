package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// CrossEntropyPart is the vocabulary-parallel form of CrossEntropyIndex: each tensor-parallel shard holds the
// logits of a range of classes. All shards get the same losses, using one Draw.SumParts all-reduce of 2·Parts + 1
// values per position:
//
//	[ max logit, Σ exp(logit − max) of shard 0 | the same for shard 1 | … | the label's logit ]
//
// Each shard fills in its own pair of values, and the last value if the label is one of its classes. The gradient
// needs no communication.
type CrossEntropyPart struct {
	Part, Parts int
	Classes     int // total number of classes
	From        int // class index of this shard's first logit
}

// Shape returns a shape with one loss per row.
func (e CrossEntropyPart) Shape(in []Shape) (Shape, error) {
	s, err := CrossEntropyIndex{}.Shape(in)
	if err == nil && (e.Part < 0 || e.Part >= e.Parts || e.From < 0 || e.From+last(in[0]) > e.Classes) {
		return nil, fmt.Errorf("cross-entropy of %d classes starting at class %d, as shard %d of %d: there are %d classes",
			last(in[0]), e.From, e.Part, e.Parts, e.Classes)
	}
	return s, err
}

// Saved returns the number of values that Run saves for the backward pass: for each position, the max logit and Σ
// exp(logit − max) over all classes.
func (CrossEntropyPart) Saved(in []Shape) int { return 2 * in[1].Size() }

// Backward returns the gradient computation for the logits. The labels have no gradient.
func (e CrossEntropyPart) Backward([]Shape) Backward {
	return Backward{[]Step{{crossEntropyPartGradient(e), []Ref{0, 1, Given, Result}}}, []int{0, None}}
}

// Random marks the operator's result as dependent on other ranks, so that it is never constant-folded.
func (CrossEntropyPart) Random() {}

// Run computes each row's loss in two passes over the local logits, and blocks until all tensor-parallel shards
// have contributed. If Draw.SumParts fails, Run panics with its error.
func (e CrossEntropyPart) Run(c *Call) {
	classes, positions := classesAndPositions(c.In[0].Shape)
	labels, width := c.In[1].Data, 2*e.Parts+1
	slots := c.Work.Floats(len(labels) * width)
	clear(slots)
	for j, y := range labels {
		if y < 0 {
			continue
		}
		z, slot := c.In[0].Data[j*classes:][:classes], slots[j*width:][:width]
		top := vec.Max(z)
		slot[2*e.Part] = top
		if !math.IsInf(float64(top), -1) { // all of a shard's classes may be masked out
			slot[2*e.Part+1] = vec.SumExp(z, top)
		}
		if k := class(y, e.Classes) - e.From; k >= 0 && k < classes {
			slot[width-1] = z[k]
		}
	}
	c.Draw.sumParts(slots)
	for i := range c.Out.Data {
		var loss float64
		var counted int
		for j := i * positions; j < (i+1)*positions; j++ {
			if labels[j] < 0 {
				continue
			}
			slot := slots[j*width:][:width]
			top, sum := joined(slot[:width-1])
			c.Saved[2*j], c.Saved[2*j+1] = float32(top), float32(sum)
			loss += top + math.Log(sum) - float64(slot[width-1])
			counted++
		}
		c.Out.Data[i] = float32(loss / float64(max(counted, 1)))
	}
}

// joined combines the tensor-parallel shards' (max logit, Σ exp(logit − max)) pairs into the pair for all classes.
func joined(pairs []float32) (top, sum float64) {
	top = math.Inf(-1)
	for p := 0; p < len(pairs); p += 2 {
		top = max(top, float64(pairs[p]))
	}
	for p := 0; p < len(pairs); p += 2 {
		sum += float64(pairs[p+1]) * math.Exp(float64(pairs[p])-top)
	}
	return top, sum
}

// crossEntropyPartGradient computes this shard's columns of crossEntropyIndexGradient. Its last operand is the
// forward result, of which it reads only the saved data.
type crossEntropyPartGradient CrossEntropyPart

func (crossEntropyPartGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (crossEntropyPartGradient) Backward(in []Shape) Backward { return constant(in) }

func (e crossEntropyPartGradient) Run(c *Call) {
	classes, positions := classesAndPositions(c.In[0].Shape)
	labels := c.In[1].Data
	for i, g := range c.In[2].Data {
		g /= float32(max(countLabels(labels[i*positions:][:positions]), 1))
		for j := i * positions; j < (i+1)*positions; j++ {
			d := c.Out.Data[j*classes:][:classes]
			if g == 0 || labels[j] < 0 { // the logits of padding may be anything
				clear(d)
				continue
			}
			vec.ExpShifted(d, c.In[0].Data[j*classes:], c.Saved[2*j])
			vec.Scale(d, d, g/c.Saved[2*j+1])
			if k := class(labels[j], e.Classes) - e.From; k >= 0 && k < classes {
				d[k] -= g
			}
		}
	}
}
