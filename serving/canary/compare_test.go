package canary

import (
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/repository"
)

func matrix(width int, values ...float32) []serving.Tensor {
	return []serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{len(values) / width, width}, Data: numeric.Encode(values...)}}
}

func words(list ...string) []serving.Tensor {
	t := serving.Tensor{Type: serving.BYTES, Shape: []int{len(list)}}
	for _, word := range list {
		t.Data = serving.AppendString(t.Data, word)
	}
	return []serving.Tensor{t}
}

func halves(bits ...uint16) []serving.Tensor {
	data, _ := binary.Append(nil, binary.LittleEndian, bits)
	return []serving.Tensor{{Type: serving.FP16, Shape: []int{len(bits)}, Data: data}}
}

func TestDisagreement(t *testing.T) {
	ab, ba := []string{"a", "b"}, []string{"b", "a"}
	for name, c := range map[string]struct {
		served, candidate []serving.Tensor
		was, is           []string
		want              float64
	}{
		"scores of labels":     {matrix(2, 9, 1, 1, 2), matrix(2, 0.6, 0.4, 2, 1), ab, ab, 0.5},
		"labels in a new turn": {matrix(2, 9, 1), matrix(2, 1, 9), ab, ba, 0},
		"another class":        {matrix(2, 9, 1), matrix(3, 9, 1, 0), ab, []string{"a", "b", "c"}, 0},
		"numbers":              {matrix(1, 100, 100, 0, 1), matrix(1, 105, 120, 0, 1), nil, nil, 0.25},
		"another width":        {matrix(1, 1), matrix(2, 1, 1), nil, nil, 1},
		"other rows":           {matrix(1, 1), matrix(1, 1, 1), nil, nil, 1},
		"words":                {words("late", "on time"), words("later", "on time"), nil, nil, 0.5},
		"halves":               {halves(0x3c00, 0x3c00), halves(0x3c01, 0xbc00), nil, nil, 0.5},
	} {
		decoder := func(labels []string, t serving.Tensor) *answer.Decoder {
			return answer.For(labels, []serving.Spec{{Type: t.Type, Shape: t.Shape}})
		}
		if got := disagreement(c.served, c.candidate, decoder(c.was, c.served[0]), decoder(c.is, c.candidate[0]), 0.1); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestFinite(t *testing.T) {
	if !finite(matrix(2, math.MaxFloat32, -1)) || !finite(halves(0x7bff)) || !finite(words("\xff\xff\xff\xff")) {
		t.Error("what is finite is not")
	}
	if finite(matrix(2, 1, float32(math.NaN()))) || finite(matrix(1, float32(math.Inf(-1)))) || finite(halves(0, 0x7e00)) {
		t.Error("what is not finite is")
	}
}

func TestFitsNamesTheColumn(t *testing.T) {
	table := func(last string) *repository.Version {
		v := version(t, 1, same)
		v.Data = &repository.Data{Columns: append(strings.Fields(strings.Repeat("column ", 1000)), last)}
		return v
	}
	if err := Fits(table("age"), table("age")); err != nil {
		t.Error(err)
	}
	if err := Fits(table("age"), table("year")); err == nil || err.Error() != `it has different inputs: … "year"], where the served version has … "age"]` {
		t.Error(err)
	}
}
