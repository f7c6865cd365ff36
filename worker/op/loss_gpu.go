package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (CrossEntropy) Launch(c *Launch) error {
	return cuda.CrossEntropy(c.On, c.Out.At, c.In[0].At, c.In[1].At, logitsOf(c.In[0].Shape))
}

func (crossEntropyGradient) Launch(c *Launch) error {
	return cuda.CrossEntropyGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, logitsOf(c.In[0].Shape))
}

// Launch runs the operator on a GPU.
func (CrossEntropyIndex) Launch(c *Launch) error {
	return cuda.CrossEntropyIndex(c.On, c.Out.At, c.In[0].At, c.In[1].At, logitsOf(c.In[0].Shape))
}

func (crossEntropyIndexGradient) Launch(c *Launch) error {
	return cuda.CrossEntropyIndexGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, logitsOf(c.In[0].Shape))
}

// Launch runs the operator on a GPU.
func (SquaredError) Launch(c *Launch) error {
	rows := c.Out.Shape.Size()
	return cuda.SquaredError(c.On, c.Out.At, c.In[0].At, c.In[1].At, rows, c.In[0].Shape.Size()/rows)
}

func (squaredErrorGradient) Launch(c *Launch) error {
	rows := c.In[2].Shape.Size()
	return cuda.SquaredErrorGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, rows, c.In[0].Shape.Size()/rows)
}

func logitsOf(s Shape) cuda.Logits {
	classes, positions := classesAndPositions(s)
	return cuda.Logits{Rows: s[0], Positions: positions, Classes: classes}
}
