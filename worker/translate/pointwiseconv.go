package translate

import (
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/op"
)

// pixelBlock is the number of result pixels that a pointwise convolution computes at a time. Their channels stay in the
// L2 cache.
const pixelBlock = 192

// pointwise reports whether the call is a 1 × 1 convolution of large images. Package conv would copy each whole image,
// which misses the cache, so a matrix multiplication of the filters by the pixels is faster.
func (o fixedConv) pointwise(c *op.Call) bool {
	filter, out := c.In[1].Shape, c.Out.Shape
	return filter[2] == 1 && filter[3] == 1 && o.Groups <= 1 && o.Padding == [2]int{} && out[2]*out[3] >= 2*pixelBlock
}

// runPointwise computes a 1 × 1 convolution.
func (o fixedConv) runPointwise(c *op.Call) {
	out := c.Out.Shape
	blocks := (out[2]*out[3] + pixelBlock - 1) / pixelBlock
	parallel.For(out[0]*blocks, parallel.Products(out.Size()*c.In[0].Shape[1]), c, o.runPixelBlocks)
}

// runPixelBlocks computes the blocks of pixels [lo, hi), which are numbered image by image.
func (o fixedConv) runPixelBlocks(c *op.Call, t *parallel.Thread, lo, hi int) {
	w, in, out := parallel.Scratch(t, c.Work), c.In[0].Shape, c.Out.Shape
	area, pixels := in[2]*in[3], out[2]*out[3]
	blocks := (pixels + pixelBlock - 1) / pixelBlock
	for block := lo; block < hi; block++ {
		image, first := block/blocks, block%blocks*pixelBlock
		p := gemm.Product{
			M: out[1], N: min(pixelBlock, pixels-first), K: in[1], Alpha: 1, ReLU: o.ReLU,
			A: c.In[1].Data, LDA: in[1], C: c.Out.Data[image*out[1]*pixels+first:], LDC: pixels,
		}
		if x := c.In[0].Data[image*in[1]*area:]; area == pixels {
			p.B, p.LDB = x[first:], area
		} else {
			var from [pixelBlock]int
			for i := range p.N {
				from[i] = (first+i)/out[3]*o.Stride[0]*in[3] + (first+i)%out[3]*o.Stride[1]
			}
			p.B, p.LDB = w.Floats(p.K*p.N), p.N
			for k := range p.K {
				row, channel := p.B[k*p.N:][:p.N], x[k*area:]
				for i := range row {
					row[i] = channel[from[i]]
				}
			}
		}
		if o.Bias {
			p.Beta = 1
			for m, bias := range c.In[2].Data {
				row := p.C[m*pixels:][:p.N]
				for i := range row {
					row[i] = bias
				}
			}
		}
		gemm.Multiply(&w.Product, p)
	}
}
