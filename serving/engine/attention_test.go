package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// floatInput declares an input whose first dimension is the batch. A size of 0 is dynamic.
func floatInput(name string, sizes ...int) onnx.Value {
	v := onnx.Value{Name: name, Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}}}
	for _, size := range sizes {
		d := onnx.Dim{Size: size}
		if size == 0 {
			d.Name = "length"
		}
		v.Shape = append(v.Shape, d)
	}
	return v
}

func floatConstant(name string, shape []int, x ...float32) onnx.Tensor {
	return onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape, Data: kernels.Of(x).Bytes}
}

func floatsOf(t serving.Tensor) []float32 {
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: t.Data})
}

func randomInput(r *rand.Rand, name string, shape ...int) serving.Tensor {
	x := make([]float32, op.Shape(shape).Size())
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return serving.Tensor{Name: name, Type: serving.FP32, Shape: shape, Data: kernels.Of(x).Bytes}
}

func mustLoad(t *testing.T, m *onnx.Model) *Engine {
	t.Helper()
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func mustRun(t *testing.T, e *Engine, in ...serving.Tensor) []float32 {
	t.Helper()
	out, err := e.Run(in)
	if err != nil {
		t.Fatal(err)
	}
	return floatsOf(out[0])
}

// Attention is computed without its score matrix, and gives what its nodes give one by one.
func TestFusedAttentionMatchesItsNodes(t *testing.T) {
	const rows, heads, queries, keys = 2, 3, 130, 70
	for _, c := range []struct {
		scale    string
		mask     []int
		dropNaNs bool
	}{
		{"", nil, false},
		{"Mul", []int{1, 1, keys}, false},
		{"Div", []int{1, queries, keys}, true},
		{"Div", []int{heads, queries, keys}, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, 2))
			m := &onnx.Model{
				Inputs:  []onnx.Value{floatInput("q", heads, queries, 5), floatInput("k", heads, 5, keys), floatInput("v", heads, keys, 4)},
				Outputs: []onnx.Value{floatInput("y")},
				Tensors: []onnx.Tensor{floatConstant("scale", nil, 1.7), floatConstant("zero", []int{1}, 0)},
			}
			in := []serving.Tensor{randomInput(r, "q", rows, heads, queries, 5), randomInput(r, "k", rows, heads, 5, keys), randomInput(r, "v", rows, heads, keys, 4)}
			b := onnxbuild.Into(&m.Nodes)
			x := b.Add("MatMul", "scores", []string{"q", "k"})
			if c.scale != "" {
				x = b.Add(c.scale, "scaled", []string{x, "scale"})
			}
			if c.mask != nil {
				mask := randomInput(r, "mask", append([]int{rows}, c.mask...)...)
				copy(floatsOf(mask), slices.Repeat([]float32{float32(math.Inf(-1))}, keys+keys/2)) // a whole row, and half of the next
				m.Inputs, in = append(m.Inputs, floatInput("mask", c.mask...)), append(in, mask)
				x = b.Add("Add", "masked", []string{b.Add("Identity", "late", []string{"mask"}), x})
			}
			x = b.Add("Softmax", "weights", []string{x})
			if c.dropNaNs {
				x = b.Add("Where", "finite", []string{b.Add("IsNaN", "nan", []string{x}), "zero", x})
			}
			b.Add("MatMul", "y", []string{x, "v"})

			fused := mustLoad(t, m)
			got := mustRun(t, fused, in...)
			if fused.Mixes() || fused.last.Arena >= heads*queries*keys+rows*op.Shape(c.mask).Size() {
				t.Errorf("mixes rows: %v, arena of %d elements; want independent rows and no scores", fused.Mixes(), fused.last.Arena)
			}
			m.Outputs = append(m.Outputs, floatInput("scores")) // prevents the fusion
			for i, want := range mustRun(t, mustLoad(t, m), in...) {
				if bothNaN := math.IsNaN(float64(got[i])) && math.IsNaN(float64(want)); !bothNaN && approx.Diff(got[i], want) > 1e-5 {
					t.Fatalf("y[%d] = %v, want %v", i, got[i], want)
				}
			}
		})
	}
}

// PyTorch exports mask[row, position] as a Gather from the flattened batch.
func TestIndexingByRowKeepsRowsIndependent(t *testing.T) {
	integer := func(name string, v int64) onnx.Tensor {
		return onnx.Tensor{Name: name, Type: onnx.Int64, Data: whole64(v)}
	}
	for offset, mixes := range map[int64]bool{0: false, -1: true} {
		m := model("Identity", []onnx.Tensor{integer("0", 0), integer("2", 2), integer("offset", offset), list(-1)}, "x")
		m.Nodes = nil
		b := onnxbuild.Into(&m.Nodes)
		flat := b.Add("Reshape", "flat", []string{"x", "list"})
		starts := b.Add("Range", "starts", []string{"0", b.Add("Size", "size", []string{"x"}), "2"})
		b.Add("Gather", "y", []string{flat, b.Add("Add", "places", []string{starts, "offset"})})
		if e := mustLoad(t, m); e.Mixes() != mixes {
			t.Errorf("reading at an offset of %d from each row's start: Mixes is %v, want %v", offset, e.Mixes(), mixes)
		}
	}
}
