package engine

import (
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving/onnx"
)

func TestPointwiseConvolutionOfLargeImages(t *testing.T) {
	const rows, in, out, height, width = 2, 3, 5, 41, 61
	r := rand.New(rand.NewPCG(1, 2))
	input, w, bias := randomInput(r, "x", rows, in, height, width), floatsOf(randomInput(r, "w", out, in)), floatsOf(randomInput(r, "b", out))
	for _, stride := range [][2]int{{1, 1}, {2, 3}} {
		m := &onnx.Model{
			Inputs: []onnx.Value{floatInput("x", in, height, width)}, Outputs: []onnx.Value{floatInput("y")},
			Tensors: []onnx.Tensor{floatConstant("w", []int{out, in, 1, 1}, w...), floatConstant("b", []int{out}, bias...)},
		}
		b, strides := onnxbuild.Into(&m.Nodes), onnx.Attribute{Name: "strides", Value: []int64{int64(stride[0]), int64(stride[1])}}
		b.Add("Relu", "y", []string{b.Add("Conv", "sum", []string{"x", "w", "b"}, strides)})
		x, got := floatsOf(input), mustRun(t, mustLoad(t, m), input)
		h, v := (height-1)/stride[0]+1, (width-1)/stride[1]+1
		for i := range rows * out * h * v {
			row, channel, pixel := i/(out*h*v), i/(h*v)%out, i/v%h*stride[0]*width+i%v*stride[1]
			want := bias[channel]
			for k := range in {
				want += w[channel*in+k] * x[(row*in+k)*height*width+pixel]
			}
			if want = max(want, 0); approx.Diff(got[i], want) > 1e-5 {
				t.Fatalf("strides %v: y[%d] = %v, want %v", stride, i, got[i], want)
			}
		}
	}
}
