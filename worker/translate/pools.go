package translate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

func maxPool(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	w, err := windowOf(n, x.Shape, nil)
	if err != nil {
		return err
	}
	size, stride, padding, dilation, ok := w.plain()
	if ok && x.Type == onnx.Float32 && !w.partial && dilation == [2]int{1, 1} && !g.wants(n, 1) && 2*padding[0] <= size[0] && 2*padding[1] <= size[1] {
		o := op.MaxPool2D{Kernel: size, Stride: stride, Padding: padding}
		if g.training {
			v, err := g.pool(x, o)
			return g.result(n, v, err)
		}
		v, err := g.maxPoolValues(x, o)
		return g.result(n, v, err)
	}
	// Find the index of each window's maximum, and then gather the values.
	places, err := g.slide(x, w, Whole, func(plane []float64, covered []int, _ int) float64 {
		top := -1
		for _, c := range covered {
			if top < 0 || plane[c] > plane[top] {
				top = c
			}
		}
		return float64(top)
	}, nil)
	if err != nil {
		return err
	}
	places.Type = onnx.Int64
	flat, err := g.reshape(x, op.Shape{x.Shape[0], x.Shape[1], x.Shape[2:].Size()})
	if err != nil {
		return err
	}
	list, err := g.reshape(places, op.Shape{x.Shape[0], x.Shape[1], op.Shape(w.out).Size()})
	if err != nil {
		return err
	}
	v, err := g.elements(flat, list, 2)
	if err == nil {
		v, err = g.reshape(v, places.Shape)
	}
	if err != nil {
		return err
	}
	if g.wants(n, 1) {
		if places, err = g.numbered(places, x.Shape, integer(n, "storage_order", 0) != 0); err != nil {
			return err
		}
	}
	return errors.Join(g.name(n, 0, v), g.name(n, 1, places))
}

// maxPoolValues is a max pool for inference, which does not record the indices of the maxima. It first reduces the
// rows under a window, and then the columns.
func (g *graph) maxPoolValues(x Value, o op.MaxPool2D) (Value, error) {
	axes := len(x.Shape)
	x, err := g.image(x)
	if err != nil {
		return x, err
	}
	to, err := o.Shape([]op.Shape{x.Shape})
	if err != nil {
		return x, err
	}
	height, width := x.Shape[2], x.Shape[3]
	padded := width + 2*o.Padding[1]
	planes := func(c *op.Call, t *parallel.Thread, lo, hi int) {
		size := to[2] * padded
		memory := parallel.Scratch(t, c.Work).Floats(2 * size)
		lines, windows := memory[:size], memory[size:][:size-o.Kernel[1]+1]
		for i := range lines {
			lines[i] = float32(math.Inf(-1)) // stays in the padding
		}
		for p := lo; p < hi; p++ {
			x, out := c.In[0].Data[p*height*width:], c.Out.Data[p*to[2]*to[3]:]
			for i := range to[2] {
				top := i*o.Stride[0] - o.Padding[0]
				from, end := max(top, 0), min(top+o.Kernel[0], height)
				maxOf(lines[i*padded+o.Padding[1]:][:width], x[from*width:], end-from, width)
			}
			maxOf(windows, lines, o.Kernel[1], 1)
			for i := range to[2] {
				row, from, stride := out[i*to[3]:][:to[3]], windows[i*padded:], o.Stride[1]
				for j := range row {
					row[j] = from[j*stride]
				}
			}
		}
	}
	run := func(c *op.Call) { parallel.For(to[0]*to[1], 4*parallel.Elements(len(c.In[0].Data)), c, planes) }
	v, err := g.compute("highest", Value{Type: x.Type, Held: Float, Shape: to}, firstOnly([]op.Shape{x.Shape}), run, x)
	return g.line(v, err, axes)
}

// maxOf sets dst to the element-wise maximum of n vectors that start step elements apart in x.
func maxOf(dst, x []float32, n, step int) {
	most := x[:len(dst)]
	if n == 1 {
		copy(dst, most)
	}
	for i := 1; i < n; i++ {
		kernels.FoldInto(kernels.Max, kernels.Float32, bytesOf(dst), bytesOf(most), bytesOf(x[i*step:][:len(dst)]))
		most = dst
	}
}

// numbered converts MaxPool's indices of maxima from offsets within one channel to flat indices into the input,
// whose shape is x. If columns is set, it uses column-major order within a channel.
func (g *graph) numbered(places Value, x op.Shape, columns bool) (Value, error) {
	planes, size := x[0]*x[1], x[2:].Size()
	height, width := 1, size
	if len(x) == 4 {
		height, width = x[2], x[3]
	}
	run := func(c *op.Call) {
		in, out := numbers[int64](c.In[0].Data), numbers[int64](c.Out.Data)
		each := len(in) / planes
		for i, p := range in {
			if columns {
				p = p%int64(width)*int64(height) + p/int64(width)
			}
			out[i] = p + int64(i/each*size)
		}
	}
	return g.compute("numbered", Value{Type: onnx.Int64, Held: Whole, Shape: places.Shape}, nil, run, places)
}

func averagePool(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	w, err := windowOf(n, x.Shape, nil)
	if err != nil {
		return err
	}
	all := integer(n, "count_include_pad", 0) != 0
	size, stride, padding, dilation, ok := w.plain()
	if ok && x.Type == onnx.Float32 && !w.partial && dilation == [2]int{1, 1} &&
		(all || padding == [2]int{}) && 2*padding[0] <= size[0] && 2*padding[1] <= size[1] {
		v, err := g.pool(x, op.AvgPool2D{Kernel: size, Stride: stride, Padding: padding})
		return g.result(n, v, err)
	}
	count := func(covered []int, size int) float64 {
		switch {
		case !all:
			size = len(covered)
		case g.model.Set("") >= 22: // these opsets also count positions beyond the padding
			size = op.Shape(w.size).Size()
		}
		return float64(size)
	}
	v, err := g.slide(x, w, Double, func(plane []float64, covered []int, size int) float64 {
		sum := 0.
		for _, c := range covered {
			sum += plane[c]
		}
		return sum / count(covered, size)
	}, w.spread(x.Shape[2:], count))
	if err == nil {
		v, err = g.cast(v, x.Type)
	}
	return g.result(n, v, err)
}

func lpPool(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	w, err := windowOf(n, x.Shape, nil)
	if err != nil {
		return err
	}
	p := float64(integer(n, "p", 2))
	v, err := g.slide(x, w, Double, func(plane []float64, covered []int, _ int) float64 {
		sum := 0.
		for _, c := range covered {
			sum += math.Pow(math.Abs(plane[c]), p)
		}
		return math.Pow(sum, 1/p)
	}, nil)
	if err == nil {
		v, err = g.cast(v, x.Type)
	}
	return g.result(n, v, err)
}

// pool applies o, a 2D pooling operator of package op, to x. A 1D input is treated as an image of height 1.
func (g *graph) pool(x Value, o op.Op) (Value, error) {
	axes := len(x.Shape)
	x, err := g.image(x)
	if err != nil {
		return x, err
	}
	v, err := g.apply(o, x)
	return g.line(v, err, axes)
}

// slide implements pooling for any window and type: it slides w over each channel of x, and reduces the covered
// elements with f. The result is stored as float64 or, if h is Whole, as integers.
func (g *graph) slide(x Value, w *window, h Held, f func(plane []float64, covered []int, size int) float64, back gradient) (Value, error) {
	if !floating(x.Type) && !isInteger(x.Type) {
		return x, fmt.Errorf("an operand of %v is not supported", x.Type)
	}
	x, err := g.as(x, Double)
	if err != nil {
		return x, err
	}
	plane := x.Shape[2:]
	size, places := plane.Size(), op.Shape(w.out).Size()
	out := Value{Type: onnx.Float64, Held: h, Shape: append(x.Shape[:2:2], w.out...)}
	run := func(c *op.Call) {
		x, reals, wholes := numbers[float64](c.In[0].Data), numbers[float64](c.Out.Data), numbers[int64](c.Out.Data)
		w.places(plane, func(place int, covered []int, under int) {
			for k := range len(x) / size {
				v := f(x[k*size:][:size], covered, under)
				if h == Whole {
					wholes[k*places+place] = int64(v)
				} else {
					reals[k*places+place] = v
				}
			}
		})
	}
	ties := none(len(x.Shape))
	ties[0], ties[1] = 0, 1
	return g.derive("slide", out, [][]int{ties}, run, back, x)
}

// spread returns the gradient of a float64 average pool. The function count gives each window's divisor.
func (w *window) spread(plane op.Shape, count func(covered []int, size int) float64) gradient {
	size, places := plane.Size(), op.Shape(w.out).Size()
	return only(func(c *op.Call) {
		w.places(plane, func(place int, covered []int, under int) {
			part := float32(1 / count(covered, under))
			for k := range len(c.Out.Data) / 2 / size {
				for _, at := range covered {
					c.Out.Data[2*(k*size+at)] += part * c.In[0].Data[2*(k*places+place)]
				}
			}
		})
	})
}
