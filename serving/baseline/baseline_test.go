package baseline

import (
	"encoding/binary"
	"math"
	"reflect"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// negative answers with its input times -1.
type negative struct{}

func (negative) Inputs() []serving.Spec  { return nil }
func (negative) Outputs() []serving.Spec { return nil }

func (negative) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := in[0]
	out.Name, out.Data = "y", nil
	for i := 0; i < len(in[0].Data); i += 4 {
		out.Data = binary.LittleEndian.AppendUint32(out.Data, binary.LittleEndian.Uint32(in[0].Data[i:])^1<<31)
	}
	return []serving.Tensor{out}, nil
}

func tensor(width int, values ...float32) []serving.Tensor {
	t := serving.Tensor{Name: "x", Type: serving.FP32, Shape: []int{len(values) / width, width}, Data: numeric.Encode(values...)}
	return []serving.Tensor{t}
}

func TestEachColumnIsDescribed(t *testing.T) {
	nan := float32(math.NaN())
	got, err := Measure(negative{}, [][]serving.Tensor{tensor(2, 1, 10, 2, 20, 3, 30), tensor(2, 4, 40, 5, nan)})
	if err != nil {
		t.Fatal(err)
	}
	histogram := func(at ...int) []int {
		h := make([]int, ranges)
		for _, i := range at {
			h[i]++
		}
		return h
	}
	want := []Distribution{
		{"x.0", 5, 0, 3, math.Sqrt2, Quantiles{1, 1, 2, 3, 4, 5, 5}, histogram(0, 5, 10, 15, 19), nil},
		{"x.1", 5, 1, 25, math.Sqrt(125), Quantiles{10, 10, 20, 30, 30, 40, 40}, histogram(0, 6, 13, 19), nil},
		{"y.0", 5, 0, -3, math.Sqrt2, Quantiles{-5, -5, -4, -3, -2, -1, -1}, histogram(0, 5, 10, 15, 19), nil},
		{"y.1", 5, 1, -25, math.Sqrt(125), Quantiles{-40, -40, -30, -20, -20, -10, -10}, histogram(0, 6, 13, 19), nil},
	}
	for i := range want {
		if approx.Equal(got[i].Mean, want[i].Mean, 1e-9) && approx.Equal(got[i].Deviation, want[i].Deviation, 1e-9) {
			got[i].Mean, got[i].Deviation = want[i].Mean, want[i].Deviation
		}
		got[i].Columns = nil
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("got %+v\nwant %+v", got[i], want[i])
		}
	}
	if shift := want[1].Shift(want[0]); !approx.Equal(shift, 22/math.Sqrt2, 1e-9) {
		t.Errorf("shift %v", shift)
	}
}

func TestManyColumnsAreDescribedAsOne(t *testing.T) {
	got, err := Measure(negative{}, [][]serving.Tensor{tensor(apart+1, make([]float32, 2*(apart+1))...)})
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 2 || got[0].Name != "x" || got[0].Numbers != 2*(apart+1) || got[0].Histogram[0] != got[0].Numbers {
		t.Errorf("%+v", got)
	}
}
