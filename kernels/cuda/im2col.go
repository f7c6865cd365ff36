package cuda

import "github.com/gorun-ml/gorun/kernels/conv"

// Im2Col copies the patches that the convolution c reads from the images x. x is (Batch, In, H, W), and dst is
// (Batch, OutH, OutW, In, KH, KW). c.Out and c.Groups must be valid, but don't affect the result.
func Im2Col(s *Stream, dst, x Pointer, c conv.Shape) error {
	if err := c.Check(); err != nil {
		return err
	}
	n := c.Batch * c.OutH() * c.OutW() * c.In * c.KH * c.KW
	return s.launch("im2col", s.over(n), shape(append(s.list[:0], at(dst), at(x), size(n)), c)...)
}

// Col2Im is the adjoint of [Im2Col]. It sets each pixel of dst to the sum of its elements in patches.
func Col2Im(s *Stream, dst, patches Pointer, c conv.Shape) error {
	if err := c.Check(); err != nil {
		return err
	}
	n := c.Batch * c.In * c.H * c.W
	return s.launch("col2im", s.over(n), shape(append(s.list[:0], at(dst), at(patches), size(n)), c)...)
}
