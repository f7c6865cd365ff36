package op

import (
	"errors"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// Launch runs the operator on a GPU.
func (g Gather) Launch(c *Launch) error {
	return cuda.Gather(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[1].Shape.Size(), tableOf(c.In[0].Shape, g.Axis))
}

// Launch runs the operator on a GPU.
func (s Scatter) Launch(c *Launch) error {
	return cuda.Scatter(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[1].Shape.Size(), tableOf(c.Out.Shape, s.Axis))
}

// Launches returns true, because there are GPU kernels for both float32 and bfloat16 tables.
func (Embedding) Launches() bool { return true }

// Launch runs the operator on a GPU.
func (e Embedding) Launch(c *Launch) error {
	table := cuda.Table{Outer: 1, Size: c.In[0].Shape[0], Inner: last(c.Out.Shape)}
	if e.Half {
		return cuda.GatherPacked(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[1].Shape.Size(), table)
	}
	return cuda.Gather(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[1].Shape.Size(), table)
}

func (embeddingGradient) Launch(c *Launch) error {
	return cuda.Scatter(c.On, c.Out.At, c.In[1].At, c.In[0].At, c.In[0].Shape.Size(), tableOf(c.Out.Shape, 0))
}

// Launch runs the operator on a GPU. The forward lookup has already validated the IDs.
func (embeddingRows) Launch(c *Launch) error {
	ids, n := c.Out.Shape[0], c.Out.Shape[1]-1
	return errors.Join(
		cuda.Arrange(c.On, c.Out.At, c.In[0].At, cuda.Axis{Size: ids, To: 1 + n, From: 1}),
		cuda.Arrange(c.On, c.Out.At.At(1), c.In[1].At, cuda.Axis{Size: ids, To: 1 + n, From: n}, cuda.Axis{Size: n, To: 1, From: 1}))
}

func tableOf(s Shape, axis int) cuda.Table {
	return cuda.Table{Outer: s[:axis].Size(), Size: s[axis], Inner: s[axis+1:].Size()}
}
