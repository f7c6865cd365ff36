package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// window is what slides over the axes beyond the channels: an image has two of them. Each list has a
// number for each axis.
type window struct {
	size, stride, dilation []int
	before, after          []int // padding
	out                    []int // places
	partial                bool  // the last place may reach beyond the padding: ceil_mode
}

// windowOf is the window of a node over tensors of shape x. Without the attribute kernel_shape it has
// that of the filters.
func windowOf(n *onnx.Node, x op.Shape, kernel []int) (*window, error) {
	if len(x) < 3 {
		return nil, fmt.Errorf("an operand of shape %v: want rows × channels × sizes", x)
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
		return nil, fmt.Errorf("a window of %v, strides %v and dilations %v over %v: want a number for each of %d axes", w.size, w.stride, w.dilation, x, axes)
	}
	auto := text(n, "auto_pad", "NOTSET")
	for i, size := range x[2:] {
		if w.size[i] < 1 || w.stride[i] < 1 || w.dilation[i] < 1 || w.before[i] < 0 || w.after[i] < 0 {
			return nil, fmt.Errorf("a window of %v, strides %v, dilations %v and pads %v, %v: want 1 or more, and no negative padding", w.size, w.stride, w.dilation, w.before, w.after)
		}
		if most := max(w.size[i], w.stride[i], w.dilation[i], w.before[i], w.after[i]); most > longest {
			return nil, fmt.Errorf("a window of %v, strides %v, dilations %v and pads %v, %v: they are too large", w.size, w.stride, w.dilation, w.before, w.after)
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
			return nil, fmt.Errorf("auto_pad %s is not known", auto)
		}
		room := size + w.before[i] + w.after[i] - reach
		if room < 0 {
			return nil, fmt.Errorf("a window of %v doesn't fit %v with the pads %v and %v", w.size, x, w.before, w.after)
		}
		w.out[i] = room/w.stride[i] + 1
		if w.partial && room%w.stride[i] != 0 && w.out[i]*w.stride[i] < size+w.before[i] { // it has to begin before the padding
			w.out[i]++
		}
	}
	return w, nil
}

// plain reports whether gorun's own operators for images have such a window, and gives its sizes as
// they take them: a single axis is an image of one line.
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

// image is v with two axes beyond the channels: one line, where there is a single one.
func (g *graph) image(v Value) (Value, error) {
	if len(v.Shape) != 3 {
		return v, nil
	}
	return g.reshape(v, op.Shape{v.Shape[0], v.Shape[1], 1, v.Shape[2]})
}

// line undoes image where the result is to have so many axes.
func (g *graph) line(v Value, err error, axes int) (Value, error) {
	if err != nil || axes == len(v.Shape) {
		return v, err
	}
	return g.reshape(v, op.Shape{v.Shape[0], v.Shape[1], v.Shape[3]})
}

// places calls f for each place of the window over a plane of a shape: with each number that it covers
// there, and with how many it would cover with the padding.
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
