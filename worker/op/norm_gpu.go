package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (l LayerNorm) Launch(c *Launch) error {
	rates, means := c.statistics(c.Out.Shape)
	return cuda.Normalize(c.On, c.Out.At, rates, means, c.In[0].At, c.In[1].At, c.In[2].At, normOf(c.Out.Shape, l.Eps, false))
}

// Launch runs the operator on a GPU.
func (r RMSNorm) Launch(c *Launch) error {
	rates, _ := c.statistics(c.Out.Shape)
	return cuda.Normalize(c.On, c.Out.At, rates, 0, c.In[0].At, c.In[1].At, 0, normOf(c.Out.Shape, r.Eps, true))
}

func (o normGradX) Launch(c *Launch) error {
	rates, means := c.statistics(c.Out.Shape)
	return cuda.NormalizeGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, rates, means, normOf(c.Out.Shape, 0, !o.Mean))
}

func (o normGradGain) Launch(c *Launch) error {
	rates, means := c.statistics(c.In[1].Shape)
	return cuda.GainGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, rates, means, normOf(c.In[1].Shape, 0, !o.Mean))
}

// statistics returns the addresses of the saved row statistics of x. An RMS norm saves no means.
func (c *Launch) statistics(x Shape) (rates, means cuda.Pointer) {
	return c.Saved, c.Saved.At(matrix(x))
}

func normOf(x Shape, eps float32, rms bool) cuda.Norm {
	if eps == 0 {
		eps = 1e-5
	}
	return cuda.Norm{Rows: matrix(x), N: last(x), Eps: eps, RMS: rms}
}
