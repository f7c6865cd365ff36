package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (BatchMoments) Launch(c *Launch) error {
	if !c.Train {
		return c.On.Fill(c.Out.At, 0, c.Out.Shape.Size())
	}
	return cuda.BatchMoments(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, channelsOf(c.In[0].Shape, 0))
}

// Launch runs the operator on a GPU.
func (b BatchNorm) Launch(c *Launch) error {
	by := cuda.Statistics{Mean: c.In[bnMean].At, Variance: c.In[bnVariance].At}
	if c.Train {
		by.Moments = c.In[bnMoments].At
	}
	return cuda.BatchNorm(c.On, c.Out.At, c.In[bnX].At, c.In[bnGain].At, c.In[bnOffset].At, by, b.ReLU, channelsOf(c.Out.Shape, b.eps()))
}

func (o batchNormSums) Launch(c *Launch) error {
	by := cuda.Statistics{Moments: c.In[2].At, Mean: c.In[3].At}
	return cuda.BatchNormSums(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[4].At, by, channelsOf(c.In[0].Shape, o.eps))
}

func (o batchNormGradX) Launch(c *Launch) error {
	by := cuda.Statistics{Moments: c.In[2].At, Mean: c.In[3].At}
	return cuda.BatchNormGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[4].At, c.In[5].At, c.In[6].At, by, channelsOf(c.In[0].Shape, o.eps))
}

func channelsOf(x Shape, eps float32) cuda.Channels {
	rows, channels, pixels := planes(x)
	return cuda.Channels{Rows: rows, Channels: channels, Pixels: pixels, Eps: eps}
}
