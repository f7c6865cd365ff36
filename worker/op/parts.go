package op

import (
	"errors"
	"fmt"
)

// Enter and Leave are where a value passes between what all parts of a model compute alike and what
// each computes a part of (Shoeybi et al. 2019, Megatron-LM, where they are f and g):
//
//	            ┌─ x·A₀ ─ GELU ─ ·B₀ ─┐
//	x ─ Enter ──┤                     ├─ Leave ─ y
//	            └─ x·A₁ ─ GELU ─ ·B₁ ─┘
//
// Enter is its operand, and its gradient is summed over the parts.
type Enter struct{}

// Shape is that of the operand.
func (Enter) Shape(in []Shape) (Shape, error) { return alike("entering the parts", 1, in) }

// Backward sums the gradients, because each part has used the operand.
func (Enter) Backward([]Shape) Backward { return Backward{[]Step{{Leave{}, []Ref{Given}}}, []int{0}} }

// Alias says that the result is the operand's memory.
func (Enter) Alias() {}

// Run copies, where there is no way around it.
func (Enter) Run(c *Call) { copy(c.Out.Data, c.In[0].Data) }

// Leave is its operand summed over the parts, by Draw.SumParts. All parts run their programs' sums in
// the same order.
type Leave struct{}

// Shape is that of the operand.
func (Leave) Shape(in []Shape) (Shape, error) { return alike("sum over parts", 1, in) }

// Backward sums nothing, unlike AllSum's: the parts have one loss together, so each has the whole gradient.
func (Leave) Backward([]Shape) Backward { return Backward{Of: []int{Same}} }

// Random says that it hangs from the step, also where all parts sum a constant.
func (Leave) Random() {}

// InPlace says that the result may take the operand's memory.
func (Leave) InPlace() {}

// Run waits for all parts. It panics with the error of Draw.SumParts.
func (Leave) Run(c *Call) {
	copy(c.Out.Data, c.In[0].Data)
	c.Draw.sumParts(c.Out.Data)
}

func (d Draw) sumParts(x []float32) {
	if d.SumParts == nil {
		panic(errors.New("the model is a part of one, and has no way to the other parts: compute with it inside worker.Run, on all ranks"))
	}
	if err := d.SumParts(x); err != nil {
		panic(err)
	}
}

// Keep is one part of a whole tensor. Along Axis that is Blocks, one after the other. Each block is Units
// equal units, of which the part has those From to before To:
//
//	[ q q q q q q | k k k | v v v ]   Blocks 6, 3, 3 and Units 3
//	    [ q q ]     [ k ]   [ v ]     From 1, To 2
type Keep struct {
	Axis            int
	Blocks          Dims
	Units, From, To int
}

// sizes are those along the axis.
func (k Keep) sizes() (whole, part int, err error) {
	for _, n := range k.Blocks.at[:k.Blocks.n] {
		if k.From < 0 || k.From >= k.To || k.To > k.Units || n%k.Units != 0 {
			return 0, 0, fmt.Errorf("units %d to %d of %d are no part of blocks of %v", k.From, k.To, k.Units, k.Blocks)
		}
		whole, part = whole+n, part+n/k.Units*(k.To-k.From)
	}
	return whole, part, nil
}

// Shape is shorter along the axis.
func (k Keep) Shape(in []Shape) (Shape, error) {
	whole, part, err := k.sizes()
	if err != nil {
		return nil, err
	}
	return exchangedAxis(in, k.Axis, whole, part)
}

// Backward puts the gradient where the part was.
func (k Keep) Backward([]Shape) Backward {
	return Backward{[]Step{{Spread(k), []Ref{Given}}}, []int{0}}
}

// Run copies the part.
func (k Keep) Run(c *Call) {
	k.each(c.In[0], c.Out.Data, func(inWhole, inPart []float32) { copy(inPart, inWhole) })
}

// each visits the runs of numbers that a whole tensor and its part have in common.
func (k Keep) each(whole View, part []float32, visit func(inWhole, inPart []float32)) {
	inner := whole.Shape[k.Axis+1:].Size()
	for x := whole.Data; len(x) > 0; {
		for _, block := range k.Blocks.at[:k.Blocks.n] {
			unit := block / k.Units * inner
			run := x[k.From*unit : k.To*unit]
			visit(run, part[:len(run)])
			x, part = x[k.Units*unit:], part[len(run):]
		}
	}
}

// Spread is a part in its places of the whole tensor, among zeros: Keep backwards. Leave makes a gather
// of it.
type Spread Keep

// Shape is longer along the axis.
func (s Spread) Shape(in []Shape) (Shape, error) {
	whole, part, err := Keep(s).sizes()
	if err != nil {
		return nil, err
	}
	return exchangedAxis(in, s.Axis, part, whole)
}

// Backward takes the part out again.
func (s Spread) Backward([]Shape) Backward {
	return Backward{[]Step{{Keep(s), []Ref{Given}}}, []int{0}}
}

// Run clears and copies.
func (s Spread) Run(c *Call) {
	clear(c.Out.Data)
	Keep(s).each(c.Out, c.In[0].Data, func(inWhole, inPart []float32) { copy(inWhole, inPart) })
}

// exchangedAxis is the shape of the one operand, with another size in the place of the one that it must have.
func exchangedAxis(in []Shape, axis, has, gets int) (Shape, error) {
	if len(in) != 1 || axis < 0 || axis >= len(in[0]) || in[0][axis] != has {
		return nil, fmt.Errorf("part of %v: want one operand with %d along axis %d", in, has, axis)
	}
	return resized(in[0], axis, gets), nil
}
