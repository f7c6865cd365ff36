package answer

import (
	"encoding/binary"
	"fmt"
	"math"
	"testing"

	"github.com/gorun-ml/gorun/serving"
)

func tensor[T any](name string, t serving.Type, width int, values ...T) serving.Tensor {
	data, _ := binary.Append(nil, binary.LittleEndian, values)
	return serving.Tensor{Name: name, Type: t, Shape: []int{len(values) / width, width}, Data: data}
}

func TestDecodeEdgeCases(t *testing.T) {
	nan, inf := math.NaN(), math.Inf(1)
	for name, c := range map[string]struct {
		out  []serving.Tensor
		want string
	}{
		"NaN":                {[]serving.Tensor{tensor("y", serving.FP64, 2, 1, nan, 0, 1)}, "[{ -1} {1 1}] [NaN NaN 0 1]"},
		"infinite logits":    {[]serving.Tensor{tensor("y", serving.FP64, 2, 0, inf, -inf, 5)}, "[{1 1} {1 1}] [0 1 0 1]"},
		"close logits":       {[]serving.Tensor{tensor("y", serving.FP64, 2, 3, 3+1e-12)}, "[{1 1}] [0.5 0.5]"},
		"bfloat16 rounding":  {[]serving.Tensor{tensor[uint16]("y", serving.BF16, 2, 0x3e80, 0x3f41)}, "[{1 1}] [0.25 0.754]"},
		"label next to NaN":  {[]serving.Tensor{tensor[int32]("label", serving.INT32, 1, 0, 1), tensor("p", serving.FP64, 2, nan, nan, 0, 1)}, "[{0 0} {1 1}] [NaN NaN 0 1]"},
		"label of 63 bits":   {[]serving.Tensor{tensor[int64]("y", serving.INT64, 1, 1<<62+1)}, "[{4611686018427387905 -1}] []"},
		"thresholded score":  {[]serving.Tensor{tensor("y", serving.BOOL, 1, true), tensor("p", serving.FP64, 1, 0.4)}, "[{1 -1}] []"},
		"label and distance": {[]serving.Tensor{tensor[int64]("label", serving.INT64, 1, 0), tensor("d", serving.FP64, 2, 1.0, 7)}, "[{0 0}] []"},
	} {
		var specs []serving.Spec
		for _, o := range c.out {
			specs = append(specs, serving.Spec{Name: o.Name, Type: o.Type, Shape: o.Shape})
		}
		classes, probabilities, err := For(nil, specs).Decode(c.out)
		if got := fmt.Sprintf("%v %.3g", classes, probabilities); err != nil || got != c.want {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
}
