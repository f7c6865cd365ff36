package serving

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

func TestClasses(t *testing.T) {
	data := numeric.Encode[float32](1, 5, 10, 4, -1, -0.25, -3, -0.5)
	scores := Tensor{Name: "y", Type: FP32, Shape: []int{2, 4}, Data: data}
	for _, c := range []struct {
		most   int
		labels []string
		want   []string
	}{
		{2, nil, []string{"10.000000:2", "5.000000:1", "-0.250000:1", "-0.500000:3"}},
		{1, []string{"cat", "dog", "cow"}, []string{"10.000000:2:cow", "-0.250000:1:dog"}},
		{9, nil, []string{"10.000000:2", "5.000000:1", "4.000000:3", "1.000000:0", "-0.250000:1", "-0.500000:3", "-1.000000:0", "-3.000000:2"}},
	} {
		got, err := Classes(scores, c.most, c.labels)
		if err != nil {
			t.Error(err)
			continue
		}
		if texts, err := Strings(got.Data); err != nil || !slices.Equal(texts, c.want) || got.Type != BYTES || !slices.Equal(got.Shape, []int{2, len(c.want) / 2}) {
			t.Errorf("the %d best are %s %v %q, want %q", c.most, got.Type, got.Shape, texts, c.want)
		}
	}
	if got, err := Classes(Tensor{Type: INT64, Shape: []int{1, 2}, Data: binary.LittleEndian.AppendUint64(make([]byte, 8), math.MaxUint64)}, 1, nil); err != nil || string(got.Data[4:]) != "0:0" {
		t.Errorf("of whole numbers: %q, %v", got.Data, err)
	}
	half := Tensor{Type: FP16, Shape: []int{1, 1}, Data: []byte{0, 0x3a}}
	if got, err := Classes(half, 1, []string{"no", "yes"}); err != nil || string(got.Data[4:]) != "0.750000:0" {
		t.Errorf("of a binary classifier's only score: %q, %v", got.Data, err)
	}
	if _, err := Classes(Tensor{Name: "y", Type: BYTES, Shape: []int{1}, Data: AppendString(nil, "x")}, 1, nil); err == nil {
		t.Error("a string has classes")
	}
}
