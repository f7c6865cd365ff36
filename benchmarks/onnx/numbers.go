package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// length is the size used for dynamic dimensions other than the batch dimension.
const length = 128

// inputs returns a batch with small integers for token inputs and a sine wave for all others.
func inputs(specs []serving.Spec, rows int) []serving.Tensor {
	in := make([]serving.Tensor, len(specs))
	for k, s := range specs {
		t := serving.Tensor{Name: s.Name, Type: s.Type, Shape: slices.Clone(s.Shape)}
		size := 1
		for i, d := range t.Shape {
			if i == 0 {
				d = rows
			} else if d == serving.Open {
				d = length
			}
			t.Shape[i] = d
			size *= d
		}
		tokens := len(t.Shape) == 2 || s.Type != serving.FP32
		for i := range size {
			switch {
			case !tokens:
				t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(float32(math.Sin(float64(i)/100))))
			default:
				t.Data, _ = v2.AppendNumber(t.Data, strconv.Itoa(1+i*7%100), s.Type) // the value fits every type
			}
		}
		in[k] = t
	}
	return in
}

// difference returns the largest difference between two outputs, relative to the largest value. It returns an error
// if the difference is too large to be rounding.
func difference(a, b []serving.Tensor) (float64, error) {
	most, largest := 0., 0.
	for k := range a {
		if a[k].Type != serving.FP32 {
			continue
		}
		if len(a[k].Data) != len(b[k].Data) {
			return 0, fmt.Errorf("output %s has the shapes %v and %v", a[k].Name, a[k].Shape, b[k].Shape)
		}
		for i := 0; i < len(a[k].Data); i += 4 {
			x := float64(math.Float32frombits(binary.LittleEndian.Uint32(a[k].Data[i:])))
			y := float64(math.Float32frombits(binary.LittleEndian.Uint32(b[k].Data[i:])))
			most, largest = max(most, approx.Diff(x, y)), max(largest, math.Abs(y))
			if x != x || y != y {
				return 0, fmt.Errorf("output %s contains NaN", a[k].Name)
			}
		}
	}
	if off := most / max(largest, 1e-30); off < 1e-3 {
		return off, nil
	}
	return 0, fmt.Errorf("the outputs differ by %g, and their largest value is %g", most, largest)
}

func numbers(list string) ([]int, error) {
	var out []int
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("-batches %s: want positive integers, such as 1,8", list)
		}
		out = append(out, n)
	}
	return out, nil
}
