package cuda

import "github.com/gorun-ml/gorun/kernels/conv"

// Convolve convolves x with filter, like conv.Forward. If bias is not 0, it adds one value per output channel. If
// relu is set, it then applies ReLU.
func Convolve(s *Stream, dst, x, filter, bias Pointer, relu bool, c conv.Shape) error {
	if err := c.Check(); err != nil {
		return err
	}
	list := append(s.list[:0], at(dst), at(x), at(filter), at(bias), whether(relu))
	return s.launch(s.device.rounded("convolve"), convolutionGrid(c, c.Out, c.OutH()*c.OutW()), shape(list, c)...)
}

// ConvolveGradientX computes the gradient of x from the output gradient g. It splits the pixels by stride phase (see
// Phase in src/convolve.cu), so it needs about as many multiplications as Convolve.
func ConvolveGradientX(s *Stream, dst, g, filter Pointer, c conv.Shape) error {
	if err := c.Check(); err != nil {
		return err
	}
	height, width := (c.H-1)/c.Stride[0]+1, (c.W-1)/c.Stride[1]+1 // of the largest phase
	tiles := convolutionGrid(c, c.In, height*width)
	tiles.x *= min(c.Stride[0], c.H) * min(c.Stride[1], c.W)
	list := append(s.list[:0], at(dst), at(g), at(filter))
	return s.launch(s.device.rounded("convolveGradientX"), tiles, shape(list, c)...)
}

// convolutionGrid returns the grid for a result of channels × pixels per image. Each thread block computes a tile of
// 64 channels and 128 pixels.
func convolutionGrid(c conv.Shape, channels, pixels int) grid {
	return grid{(c.Batch*pixels + 127) / 128, (channels/c.Groups + 63) / 64, c.Groups, 256}
}

// ConvolveGradientFilter computes the filter gradient from the output gradient g.
func ConvolveGradientFilter(s *Stream, dst, x, g Pointer, c conv.Shape) error {
	if err := c.Check(); err != nil {
		return err
	}
	rows, columns := c.Out/c.Groups, c.In/c.Groups*c.KH*c.KW
	tiles := grid{(columns + 63) / 64, (rows + 63) / 64, c.Groups, 256}
	parts := s.device.parts(tiles.x*tiles.y*tiles.z, c.Batch*c.OutH()*c.OutW(), c.Groups*rows*columns)
	tiles.z *= parts
	to := dst
	if parts > 1 {
		to = s.scratch
	}
	list := append(s.list[:0], at(to), at(x), at(g), size(parts))
	if err := s.launch(s.device.rounded("convolveGradientFilter"), tiles, shape(list, c)...); err != nil || parts == 1 {
		return err
	}
	return s.launch("fold", s.over(c.Groups*rows*columns), size(rows), size(columns), size(c.Groups), at(dst), size(columns), size(rows*columns),
		number(1), number(0), at(0), whether(false), at(s.scratch), size(parts))
}

// shape appends the dimensions of c to a kernel's arguments.
func shape(to []argument, c conv.Shape) []argument {
	return append(to, size(c.Batch), size(c.In), size(c.Out), size(c.H), size(c.W), size(c.KH), size(c.KW), size(c.Stride[0]), size(c.Stride[1]),
		size(c.Padding[0]), size(c.Padding[1]), size(c.Dilation[0]), size(c.Dilation[1]), size(c.Groups), size(c.OutH()), size(c.OutW()))
}
