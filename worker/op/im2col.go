package op

import "fmt"

// Im2Col extracts the image patches that a convolution filter covers, like torch.nn.Unfold. It maps batch ×
// channels × height × width to batch × output height × output width × (channels·kernel height·kernel width).
type Im2Col struct{ Kernel, Pad, Stride, Dilation [2]int }

// Shape returns a shape with one patch per filter position.
func (m Im2Col) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) != 4 {
		return nil, fmt.Errorf("patches of %v: want rows × channels × height × width", in)
	}
	out := Shape{in[0][0], 0, 0, in[0][1] * m.Kernel[0] * m.Kernel[1]}
	for i := range 2 {
		room := in[0][2+i] + 2*m.Pad[i] - m.Dilation[i]*(m.Kernel[i]-1) - 1
		if m.Kernel[i] < 1 || m.Stride[i] < 1 || m.Dilation[i] < 1 || m.Pad[i] < 0 || room < 0 {
			return nil, fmt.Errorf("patches of %v: a filter of %v does not fit (padding %v, stride %v, dilation %v)",
				in[0], m.Kernel, m.Pad, m.Stride, m.Dilation)
		}
		out[1+i] = room/m.Stride[i] + 1
	}
	return out, nil
}

// Backward sums the gradients of overlapping patches.
func (m Im2Col) Backward(in []Shape) Backward {
	return Backward{[]Step{{Col2Im{m, in[0][1], [2]int{in[0][2], in[0][3]}}, []Ref{Given}}}, []int{0}}
}

// Run copies the patches in one pass.
func (m Im2Col) Run(c *Call) {
	s := c.In[0].Shape
	plane := s[1] * s[2] * s[3]
	patches := c.Out.Shape[1:].Size()
	for row := range s[0] {
		x, out := c.In[0].Data[row*plane:(row+1)*plane], c.Out.Data[row*patches:(row+1)*patches]
		m.each(s, c.Out.Shape, func(col, at int) {
			out[col] = 0
			if at >= 0 {
				out[col] = x[at]
			}
		})
	}
}

// Col2Im is the adjoint of Im2Col: it sums patches back into an image.
type Col2Im struct {
	Of       Im2Col
	Channels int
	Size     [2]int
}

// Shape returns the shape of the image.
func (m Col2Im) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) != 4 {
		return nil, fmt.Errorf("images of %v: want patches", in)
	}
	out := Shape{in[0][0], m.Channels, m.Size[0], m.Size[1]}
	if s, err := m.Of.Shape([]Shape{out}); err != nil || !s.Equal(in[0]) {
		return nil, fmt.Errorf("images of patches %v: an image of %v has patches %v", in[0], out, s)
	}
	return out, nil
}

// Backward extracts the patches of the gradient.
func (m Col2Im) Backward([]Shape) Backward { return Backward{[]Step{{m.Of, []Ref{Given}}}, []int{0}} }

// Run sums the patches in one pass.
func (m Col2Im) Run(c *Call) {
	s := c.Out.Shape
	plane := s[1] * s[2] * s[3]
	patches := c.In[0].Shape[1:].Size()
	clear(c.Out.Data)
	for row := range s[0] {
		x, out := c.In[0].Data[row*patches:(row+1)*patches], c.Out.Data[row*plane:(row+1)*plane]
		m.Of.each(s, c.In[0].Shape, func(col, at int) {
			if at >= 0 {
				out[at] += x[col]
			}
		})
	}
}

// each calls f for every element of one sample's patches. It passes the element's index and its offset in the
// image, or -1 for padding.
func (m Im2Col) each(image, patches Shape, f func(col, at int)) {
	height, width := image[2], image[3]
	var col int
	for y := -m.Pad[0]; y < -m.Pad[0]+patches[1]*m.Stride[0]; y += m.Stride[0] {
		for x := -m.Pad[1]; x < -m.Pad[1]+patches[2]*m.Stride[1]; x += m.Stride[1] {
			for channel := range image[1] {
				for i := range m.Kernel[0] {
					row := y + i*m.Dilation[0]
					for j := range m.Kernel[1] {
						at := -1
						if at2 := x + j*m.Dilation[1]; row >= 0 && row < height && at2 >= 0 && at2 < width {
							at = (channel*height+row)*width + at2
						}
						f(col, at)
						col++
					}
				}
			}
		}
	}
}
