package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// window is the sliding window of a convolution or pooling node. Each slice has one entry per spatial axis; an
// image has two.
type window struct {
	size, stride, dilation []int
	before, after          []int // padding
	out                    []int // output size
	partial                bool  // ceil_mode: the last window may extend beyond the padding
}

// windowOf returns a node's window for an input of shape x. If the node has no kernel_shape attribute, the window
// has the size kernel.
func windowOf(n *onnx.Node, x op.Shape, kernel []int) (*window, error) {
	if len(x) < 3 {
		return nil, fmt.Errorf("an operand of shape %v: want batch × channels × spatial dimensions", x)
	}
	axes := len(x) - 2
	w := &window{partial: integer(n, "ceil_mode", 0) != 0, before: make([]int, axes), after: make([]int, axes), out: make([]int, axes)}
	if w.size = integers(n, "kernel_shape"); w.size == nil {
		w.size = kernel
	}
	ones := make([]int, axes)
	for i := range ones {
		ones[i] = 1
	}
	if w.stride = integers(n, "strides"); w.stride == nil {
		w.stride = ones
	}
	if w.dilation = integers(n, "dilations"); w.dilation == nil {
		w.dilation = ones
	}
	if pads := integers(n, "pads"); len(pads) == 2*axes {
		w.before, w.after = pads[:axes], pads[axes:]
	}
	if len(w.size) != axes || len(w.stride) != axes || len(w.dilation) != axes {
		return nil, fmt.Errorf("a window of %v, strides %v and dilations %v over %v: want one entry for each of %d axes",
			w.size, w.stride, w.dilation, x, axes)
	}
	auto := text(n, "auto_pad", "NOTSET")
	for i, size := range x[2:] {
		if w.size[i] < 1 || w.stride[i] < 1 || w.dilation[i] < 1 || w.before[i] < 0 || w.after[i] < 0 {
			return nil, fmt.Errorf("a window of %v, strides %v, dilations %v and pads %v, %v: want 1 or more, and no negative padding",
				w.size, w.stride, w.dilation, w.before, w.after)
		}
		if most := max(w.size[i], w.stride[i], w.dilation[i], w.before[i], w.after[i]); most > maxIndexList {
			return nil, fmt.Errorf("a window of %v, strides %v, dilations %v and pads %v, %v: too large",
				w.size, w.stride, w.dilation, w.before, w.after)
		}
		reach := (w.size[i]-1)*w.dilation[i] + 1
		switch auto {
		case "", "NOTSET":
		case "VALID":
			w.before[i], w.after[i] = 0, 0
		case "SAME_UPPER", "SAME_LOWER":
			w.out[i] = (size + w.stride[i] - 1) / w.stride[i]
			all := max((w.out[i]-1)*w.stride[i]+reach-size, 0)
			w.before[i], w.after[i] = all/2, all-all/2
			if auto == "SAME_LOWER" {
				w.before[i], w.after[i] = w.after[i], w.before[i]
			}
		default:
			return nil, fmt.Errorf("unknown auto_pad %s", auto)
		}
		room := size + w.before[i] + w.after[i] - reach
		if room < 0 {
			return nil, fmt.Errorf("a window of %v doesn't fit %v with the pads %v and %v", w.size, x, w.before, w.after)
		}
		w.out[i] = room/w.stride[i] + 1
		// The last window must start before the trailing padding.
		if w.partial && room%w.stride[i] != 0 && w.out[i]*w.stride[i] < size+w.before[i] {
			w.out[i]++
		}
	}
	return w, nil
}

// plain returns the window in the form that gorun's 2D operators take, and reports whether they support it. A 1D
// window is treated as a 2D window of height 1.
func (w *window) plain() (size, stride, padding, dilation [2]int, ok bool) {
	axes := len(w.size)
	if axes > 2 {
		return size, stride, padding, dilation, false
	}
	size, stride, dilation = [2]int{1, 1}, [2]int{1, 1}, [2]int{1, 1}
	for i := range axes {
		k := 2 - axes + i
		size[k], stride[k], padding[k], dilation[k] = w.size[i], w.stride[i], w.before[i], w.dilation[i]
		if w.before[i] != w.after[i] {
			return size, stride, padding, dilation, false
		}
	}
	return size, stride, padding, dilation, true
}

// image returns v with two spatial axes. A 1D input becomes an image of height 1.
func (g *graph) image(v Value) (Value, error) {
	if len(v.Shape) != 3 {
		return v, nil
	}
	return g.reshape(v, op.Shape{v.Shape[0], v.Shape[1], 1, v.Shape[2]})
}

// line converts the result of a 2D operator back to 1D, by removing the height axis that graph.image added. It
// returns v unchanged if err is set or v already has the given number of axes.
func (g *graph) line(v Value, err error, axes int) (Value, error) {
	if err != nil || axes == len(v.Shape) {
		return v, err
	}
	return g.reshape(v, op.Shape{v.Shape[0], v.Shape[1], v.Shape[3]})
}

// places calls f for each position of the sliding window over one channel, whose spatial shape is plane. It passes
// the position's index, the offsets of the covered elements, and the window's size including padding.
func (w *window) places(plane op.Shape, f func(place int, covered []int, size int)) {
	axes := len(plane)
	at, covered := make([]int, axes), []int{}
	for place := range op.Shape(w.out).Size() {
		rest := place
		for i := axes - 1; i >= 0; i-- {
			at[i] = rest%w.out[i]*w.stride[i] - w.before[i]
			rest /= w.out[i]
		}
		size := 1
		covered = append(covered[:0], 0)
		for i, d := range plane {
			var next []int
			inside := 0
			for k := range w.size[i] {
				p := at[i] + k*w.dilation[i]
				if p < d+w.after[i] {
					inside++
				}
				if p >= 0 && p < d {
					for _, c := range covered {
						next = append(next, c*d+p)
					}
				}
			}
			covered, size = next, size*inside
		}
		f(place, covered, size)
	}
}
