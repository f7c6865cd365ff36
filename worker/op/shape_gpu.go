package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch copies the operand on a GPU, unless the result already shares its memory.
func (Reshape) Launch(c *Launch) error { return c.copy(c.In[0].At) }

// Launch runs the operator on a GPU.
func (Copy) Launch(c *Launch) error { return c.copy(c.In[0].At) }

func (o matrixRow) Launch(c *Launch) error { return c.copy(c.In[0].At.At(o.row * c.Out.Shape.Size())) }

// Launch runs the operator on a GPU.
func (b Broadcast) Launch(c *Launch) error {
	to, from := stridesOf(c.Out.Shape), stridesOf(c.In[0].Shape)
	axes := make([]cuda.Axis, len(c.Out.Shape))
	for i, size := range c.Out.Shape {
		axes[i] = (cuda.Axis{Size: size, To: to[i], From: from[i]})
		if c.In[0].Shape[i] == 1 {
			axes[i].From = 0
		}
	}
	return cuda.Arrange(c.On, c.Out.At, c.In[0].At, axes...)
}

// Launch runs the operator on a GPU.
func (t Transpose) Launch(c *Launch) error {
	to, from := stridesOf(c.Out.Shape), stridesOf(c.In[0].Shape)
	axes := make([]cuda.Axis, len(c.Out.Shape))
	for i, size := range c.Out.Shape {
		axes[i] = cuda.Axis{Size: size, To: to[i], From: from[t.Axes.at[i]]}
	}
	return cuda.Arrange(c.On, c.Out.At, c.In[0].At, axes...)
}

// Launch runs the operator on a GPU.
func (s Slice) Launch(c *Launch) error {
	return s.between(c.On, c.In[0].Shape, c.Out.Shape[s.Axis], func(whole, part int) cuda.Axis { return cuda.Axis{To: part, From: whole} },
		c.Out.At, c.In[0].At.At(s.Start*c.In[0].Shape[s.Axis+1:].Size()))
}

// Launch runs the operator on a GPU.
func (i Insert) Launch(c *Launch) error {
	if err := c.On.Fill(c.Out.At, 0, c.Out.Shape.Size()); err != nil {
		return err
	}
	s := i.At
	return s.between(c.On, c.Out.Shape, c.In[0].Shape[s.Axis], func(whole, part int) cuda.Axis { return cuda.Axis{To: whole, From: part} },
		c.Out.At.At(s.Start*c.Out.Shape[s.Axis+1:].Size()), c.In[0].At)
}

// between copies between a full tensor and a slice of it that has count elements along the axis.
func (s Slice) between(on *cuda.Stream, whole Shape, count int, axis func(whole, part int) cuda.Axis, dst, src cuda.Pointer) error {
	inner, outer := whole[s.Axis+1:].Size(), whole[:s.Axis].Size()
	axes := [3]cuda.Axis{axis(alongAxis(whole, s.Axis), count*inner), axis(s.Step*inner, inner), axis(1, 1)}
	axes[0].Size, axes[1].Size, axes[2].Size = outer, count, inner
	return cuda.Arrange(on, dst, src, axes[:]...)
}

// Launch runs the operator on a GPU, with one copy per operand.
func (k Concat) Launch(c *Launch) error {
	size, at := alongAxis(c.Out.Shape, k.Axis), 0
	for _, v := range c.In {
		n := alongAxis(v.Shape, k.Axis)
		if err := cuda.Arrange(c.On, c.Out.At.At(at), v.At, cuda.Axis{Size: v.Shape.Size() / n, To: size, From: n}, cuda.Axis{Size: n, To: 1, From: 1}); err != nil {
			return err
		}
		at += n
	}
	return nil
}
