//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"testing"

	"github.com/gorun-ml/gorun/kernels/conv"
)

// Convolutions are those of package conv, whose tests compare it with double precision.
func TestConvolve(t *testing.T) {
	b := start(t)
	for trial := range 60 {
		c := conv.Shape{
			Batch: 1 + b.IntN(4), H: 1 + b.IntN(12), W: 1 + b.IntN(12), KH: 1 + b.IntN(4), KW: 1 + b.IntN(4),
			Stride: [2]int{1 + b.IntN(3), 1 + b.IntN(3)}, Padding: [2]int{b.IntN(3), b.IntN(3)}, Dilation: [2]int{1 + b.IntN(2), 1 + b.IntN(2)},
			Groups: 1 + b.IntN(3),
		}
		c.In, c.Out = c.Groups*(1+b.IntN(5)), c.Groups*(1+b.IntN(5))
		if trial%10 == 0 { // more than a tile of each
			c = conv.Shape{Batch: 3, In: 11, Out: 70, H: 9, W: 10, KH: 3, KW: 3, Stride: [2]int{1, 1}, Padding: [2]int{1, 1}, Dilation: [2]int{1, 1}, Groups: 1}
		}
		if c.Check() != nil {
			continue
		}
		b.Device.processors = []int{1, 16}[b.IntN(2)] // which the number of parts hangs from
		b.Rounding = Rounding(trial / 2 % int(roundings))
		tolerance := 1e-4
		if b.Rounding != Exact { // tensor cores add less exactly
			tolerance = 5e-4
		}
		inputs, results, filters := c.Batch*c.In*c.H*c.W, c.Batch*c.Out*c.OutH()*c.OutW(), c.Out*c.In/c.Groups*c.KH*c.KW
		x, filter, g, bias := b.normals(inputs), b.normals(filters), b.normals(results), b.normals(c.Out)
		px, pf, pg := b.put(x), b.put(filter), b.put(g)
		x, filter, g = round(x, b.Rounding), round(filter, b.Rounding), round(g, b.Rounding)
		var w conv.Workspace
		name := fmt.Sprintf("%+v", c)

		want, dst := make([]float32, results), b.room(results)
		for _, relu := range []bool{true, false} {
			conv.Forward(&w, c, x, filter, bias, relu, want)
			b.must(Convolve(b.stream, dst, px, pf, b.put(bias), relu, c))
			b.near(fmt.Sprint(name, ", ReLU ", relu), b.get(dst, results), doubles(want), tolerance)
			conv.Forward(&w, c, x, filter, nil, relu, want)
			b.must(Convolve(b.stream, dst, px, pf, 0, relu, c))
			b.near(fmt.Sprint(name, " without bias, ReLU ", relu), b.get(dst, results), doubles(want), tolerance)
		}

		want, dst = make([]float32, inputs), b.room(inputs)
		conv.GradientX(&w, c, g, filter, want)
		b.must(ConvolveGradientX(b.stream, dst, pg, pf, c))
		b.near("gradient of the input of "+name, b.get(dst, inputs), doubles(want), tolerance)

		want, dst = make([]float32, filters), b.room(filters)
		conv.GradientFilter(&w, c, x, g, want)
		b.must(ConvolveGradientFilter(b.stream, dst, px, pg, c))
		b.near("gradient of the filter of "+name, b.get(dst, filters), doubles(want), 3*tolerance)
	}
}

// The phases have 126 to 168 pixels, so some need one tile and others two.
func TestConvolveGradientXCoversUnequalPhases(t *testing.T) {
	b := start(t)
	c := conv.Shape{Batch: 3, In: 67, Out: 5, H: 13, W: 22, KH: 3, KW: 4, Stride: [2]int{2, 3}, Padding: [2]int{1, 2}, Dilation: [2]int{1, 2}, Groups: 1}
	filter, g := b.normals(c.Out*c.In*c.KH*c.KW), b.normals(c.Batch*c.Out*c.OutH()*c.OutW())
	want := make([]float32, c.Batch*c.In*c.H*c.W)
	for b.Rounding = range roundings {
		conv.GradientX(new(conv.Workspace), c, round(g, b.Rounding), round(filter, b.Rounding), want)
		dst := b.room(len(want))
		b.must(ConvolveGradientX(b.stream, dst, b.put(g), b.put(filter), c))
		b.near(fmt.Sprint("rounding ", b.Rounding), b.get(dst, len(want)), doubles(want), 5e-4)
	}
}

// The filter of input channel i has a NaN at tap i. Because NaN·0 is NaN, each pixel that multiplies that tap by
// anything becomes NaN, so the NaNs in the result count the multiplications for one channel.
func TestConvolveGradientXSkipsStrideZeros(t *testing.T) {
	b := start(t)
	for _, c := range []conv.Shape{
		{KH: 3, KW: 3, Stride: [2]int{1, 1}, Dilation: [2]int{1, 1}},
		{KH: 3, KW: 3, Stride: [2]int{2, 2}, Dilation: [2]int{1, 1}, Padding: [2]int{1, 1}},
		{KH: 1, KW: 2, Stride: [2]int{2, 3}, Dilation: [2]int{1, 1}},
		{KH: 4, KW: 3, Stride: [2]int{3, 4}, Dilation: [2]int{2, 2}, Padding: [2]int{0, 3}},
	} {
		taps := c.KH * c.KW
		c.Batch, c.In, c.Out, c.Groups, c.H, c.W = 1, taps, 1, 1, 12, 12
		filter := b.normals(taps * taps)
		for i := range taps {
			filter[i*taps+i] = float32(math.NaN())
		}
		n := taps * c.H * c.W
		for b.Rounding = range roundings {
			dst := b.room(n)
			b.must(ConvolveGradientX(b.stream, dst, b.put(b.normals(c.OutH()*c.OutW())), b.put(filter), c))
			var got int
			for _, x := range b.get(dst, n) {
				if math.IsNaN(float64(x)) {
					got++
				}
			}
			if want := n / (c.Stride[0] * c.Stride[1]); got != want {
				t.Errorf("%+v, rounding %d: %d multiplications, want %d", c, b.Rounding, got, want)
			}
		}
	}
}
