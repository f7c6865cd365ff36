package engine

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/translate"
)

// FuzzLoad loads models that others wrote, of every operator that is known. Those that are taken
// answer; none ends the program.
func FuzzLoad(f *testing.F) {
	square := onnx.Tensor{Name: "w", Type: onnx.Float32, Shape: []int{2, 2}}
	for _, v := range []float32{1, -2, 3, 0.5} {
		square.Data = binary.LittleEndian.AppendUint32(square.Data, math.Float32bits(v))
	}
	one := onnx.Tensor{Name: "one", Type: onnx.Float32, Shape: []int{1}, Data: square.Data[:4]}
	constants := []onnx.Tensor{square, one, list(-1, 2)}
	for _, operator := range translate.Known() {
		for _, in := range [][]string{{"x"}, {"x", "w"}, {"x", "list"}, {"x", "one", "one"}, {"x", "list", "list", "list"}, {"w", "x"}} {
			file, err := model(operator, constants, in...).Marshal()
			if err != nil {
				f.Fatal(err)
			}
			f.Add(file)
		}
	}
	for _, n := range nodeTests(f, "testdata/nodes.tar.zst") {
		if len(n["model.onnx"]) < 1000 {
			f.Add(n["model.onnx"])
		}
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		m, err := onnx.Parse(file)
		if err != nil {
			return
		}
		for _, v := range m.Inputs {
			for _, d := range v.Shape {
				if d.Size > 1000 {
					return // several of them at once take more memory than a test may
				}
			}
		}
		e, err := Load(m)
		if err != nil {
			return
		}
		const rows = 3
		in := make([]serving.Tensor, len(e.Inputs()))
		for i, s := range e.Inputs() {
			shape := append([]int{}, s.Shape...)
			for k, d := range shape {
				if d == serving.Open {
					shape[k] = rows
				}
			}
			in[i] = serving.Tensor{Name: s.Name, Type: s.Type, Shape: shape, Data: make([]byte, op.Shape(shape).Size()*s.Type.Bytes())}
		}
		if len(in) == 0 {
			return
		}
		if out, err := e.Run(in); err == nil && !e.Mixes() && out[0].Rows() != rows {
			t.Errorf("%d rows of answers for %d", out[0].Rows(), rows)
		}
	})
}
