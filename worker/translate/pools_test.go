package translate

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// The max pool for inference equals the one for training, for any number of threads.
func TestMaxPool(t *testing.T) {
	x := op.View{Shape: op.Shape{2, 37, 41, 50}, Data: sines(2 * 37 * 41 * 50)}
	x.Data[777] = float32(math.NaN())
	same := func(a, b float32) bool { return a == b || a != a && b != b }
	for _, o := range []op.MaxPool2D{
		{Kernel: [2]int{3, 3}, Stride: [2]int{2, 2}, Padding: [2]int{1, 1}},
		{Kernel: [2]int{1, 4}, Stride: [2]int{3, 1}, Padding: [2]int{0, 2}},
		{Kernel: [2]int{2, 1}, Stride: [2]int{1, 3}, Padding: [2]int{1, 0}},
	} {
		attribute := func(name string, pairs ...[2]int) onnx.Attribute {
			var list []int64
			for _, p := range pairs {
				list = append(list, int64(p[0]), int64(p[1]))
			}
			return onnx.Attribute{Name: name, Value: list}
		}
		m := &onnx.Model{Outputs: []onnx.Value{{Name: "y"}}, Nodes: nodes("y = MaxPool x",
			attribute("kernel_shape", o.Kernel), attribute("strides", o.Stride),
			attribute("pads", o.Padding, o.Padding))}
		constants, _ := NewConstants(m)
		run := inference(t, m, constants, x)
		if want, _ := op.Run(o, x); !slices.EqualFunc(run(), want.Data, same) {
			t.Errorf("%+v: the maxima differ from those of the operator", o)
		}
		paralleltest.SameBits(t, fmt.Sprintf("%+v", o), run)
	}
}
