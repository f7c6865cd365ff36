package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (a Attention) Launch(c *Launch) error {
	return cuda.Attention(c.On, c.Out.At, c.Saved, c.In[0].At, a.onGPU(c.In[0].Shape))
}

func (a attentionGradient) Launch(c *Launch) error {
	return cuda.AttentionGradient(c.On, c.Out.At, c.In[1].At, c.Saved, c.In[0].At, c.In[2].At, Attention(a).onGPU(c.In[0].Shape))
}

// Launches reports whether the GPU kernels support this configuration. They do not support grouped-query attention,
// sliding windows, masks or dropout.
func (a Attention) Launches() bool {
	return a.groups() == a.Heads && a.Window == 0 && !a.Masked && a.Dropout.P == 0
}

func (a attentionGradient) Launches() bool { return Attention(a).Launches() }

func (a Attention) onGPU(qkv Shape) cuda.Heads {
	return cuda.Heads{Rows: qkv[0], Count: a.Heads, Places: qkv[1], Size: qkv[2] / 3 / a.Heads, Causal: a.Causal}
}
