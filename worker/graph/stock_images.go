package graph

import "github.com/gorun-ml/gorun/worker/op"

// This file has the rules for gorgonia's operators on images of rows × channels × height × width.

func patchesOf(n stockNode) op.Im2Col {
	return op.Im2Col{
		Kernel: n.pair("h", "w"), Pad: n.pair("padH", "padW"),
		Stride: n.pair("strideH", "strideW"), Dilation: n.pair("dilationH", "dilationW"),
	}
}

func lowerIm2Col(r *recipe, n stockNode) term { return r.apply(patchesOf(n), 0) }

func lowerCol2Im(r *recipe, n stockNode) term {
	s := n.Shape()
	return r.apply(op.Col2Im{Of: patchesOf(n), Channels: s[1], Size: [2]int{s[2], s[3]}}, 0)
}

// pool is the window of a pooling operator. Each field has the height first.
type pool struct{ kernel, stride, before, after [2]int }

func poolOf(n stockNode) pool {
	return pool{n.pair("h", "w"), n.pair("strideH", "strideW"), n.pair("padNorth", "padWest"), n.pair("padSouth", "padEast")}
}

// native reports whether the pooling operators of package op support the window's padding along spatial axis i.
func (p pool) native(i int) bool { return p.before[i] == p.after[i] && 2*p.before[i] <= p.kernel[i] }

// lowerMaxPool translates G.MaxPool2D. Where op.MaxPool2D doesn't support the padding, it pads by repeating the
// edge, which changes no maximum.
func lowerMaxPool(r *recipe, n stockNode) term {
	p := poolOf(n)
	o := op.MaxPool2D{Kernel: p.kernel, Stride: p.stride}
	var x term
	for i, size := range r.shape(0)[2:] {
		if p.native(i) {
			o.Padding[i] = p.before[i]
			continue
		}
		padded := p.before[i] + size + p.after[i]
		lastStart := (padded - p.kernel[i]) / p.stride[i] * p.stride[i]
		if p.before[i] >= p.kernel[i] || lastStart >= p.before[i]+size {
			return r.fail("a window lies entirely in the padding and has no maximum: pad by less than the kernel's size")
		}
		indices := make([]float32, padded)
		for j := range indices {
			indices[j] = float32(min(max(j-p.before[i], 0), size-1))
		}
		x = r.apply(op.Gather{Axis: 2 + i}, x, r.constant(indices, padded))
	}
	return r.apply(o, x)
}

// lowerAveragePool translates G.AveragePool2D. It counts padding as zeros, as PyTorch does by default.
func lowerAveragePool(r *recipe, n stockNode) term {
	p := poolOf(n)
	o := op.AvgPool2D{Kernel: p.kernel, Stride: p.stride}
	var x term
	for i, size := range r.shape(0)[2:] {
		if p.native(i) {
			o.Padding[i] = p.before[i]
			continue
		}
		image := op.Slice{Axis: 2 + i, Start: p.before[i], End: p.before[i] + size, Step: 1}
		x = r.apply(op.Insert{At: image, Size: image.End + p.after[i]}, x)
	}
	return r.apply(o, x)
}

func lowerGlobalAveragePool(r *recipe, _ stockNode) term { return r.apply(op.GlobalAvgPool2D{}, 0) }

func lowerUpsample(r *recipe, n stockNode) term {
	scale := n.int("stride") + 1
	return repeat(r, repeat(r, 0, 3, scale), 2, scale)
}
