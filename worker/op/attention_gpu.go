package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (a Attention) Launch(c *Launch) error {
	h, options := a.onGPU(c)
	return cuda.AttentionWith(c.On, c.Out.At, c.Saved, c.In[0].At, h, options)
}

func (a attentionGradient) Launch(c *Launch) error {
	h, options := Attention(a).onGPU(c)
	return cuda.AttentionGradientWith(c.On, c.Out.At, c.In[1].At, c.Saved, c.In[0].At, c.In[2].At, h, options)
}

// Launches returns true, because the GPU kernels support every configuration.
func (Attention) Launches() bool { return true }

// Keys fills rows with the random key of each sample's dropout masks. Padding rows get 0.
func (a Attention) Keys(draw Draw, rows []uint64) { a.Dropout.Keys(draw, rows) }

func (a attentionGradient) Keys(draw Draw, rows []uint64) { a.Dropout.Keys(draw, rows) }

func (a Attention) onGPU(c *Launch) (cuda.Heads, cuda.AttentionOptions) {
	options := cuda.AttentionOptions{Groups: a.Groups, Window: a.Window, FirstHead: a.First}
	if a.Masked {
		options.Mask = c.In[len(c.In)-1].At
	}
	if c.Train && a.Dropout.P > 0 {
		options.Dropout, options.Keys = a.Dropout.P, c.Keys
	}
	h := a.heads(c.In[0].Shape)
	return cuda.Heads{Rows: h.rows, Count: a.Heads, Places: h.places, Size: h.size, Causal: a.Causal}, options
}
