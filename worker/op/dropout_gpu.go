package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (d Dropout) Launch(c *Launch) error {
	if !c.Train || d.P == 0 {
		return c.copy(c.In[0].At)
	}
	rows := c.Out.Shape[0]
	return cuda.Dropout(c.On, c.Out.At, c.In[0].At, c.Keys, d.P, rows, c.Out.Shape.Size()/rows)
}

// Keys fills rows with the random key of each sample's dropout mask. Padding rows get 0.
func (d Dropout) Keys(draw Draw, rows []uint64) {
	clear(rows)
	key := d.key(draw)
	for i, sample := range draw.Samples[:min(len(rows), len(draw.Samples))] {
		rows[i] = mix(key, uint64(sample))
	}
}
