package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (r Rotary) Launch(c *Launch) error { return r.launchRotation(c, 1) }

func (r rotaryGradient) Launch(c *Launch) error { return Rotary(r).launchRotation(c, -1) }

func (r Rotary) launchRotation(c *Launch, direction float32) error {
	if err := c.copy(c.In[0].At); err != nil {
		return err
	}
	frequencies := make([]float32, r.Size/2)
	for i := range frequencies {
		frequencies[i] = direction * r.Frequency(i)
	}
	return cuda.Rotate(c.On, c.Out.At, c.In[1].At, cuda.Rotation{
		Rows: matrix(c.Out.Shape), Width: last(c.Out.Shape), Heads: r.Heads, Frequencies: frequencies, Adjacent: r.Pairs,
	})
}
