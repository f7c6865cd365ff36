package matrix

import (
	"encoding/binary"
	"math"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Affine maps a row x to (x − Shift)·Weights + Bias. Linear models, k-means scores and PCA projections are all such
// maps.
type Affine struct {
	Shift   Shift
	Weights []float32 // columns × len(Bias)
	Bias    []float32
}

// Predict applies the affine map to each row of b and writes the results to out, in row-major order. It is safe for
// concurrent use.
func (a *Affine) Predict(b *table.Block, out []float32) {
	var t Thread
	t.Times(t.Shifted(b, a.Shift), a.Weights, len(a.Bias), a.Bias, out)
}

// ONNX returns the affine map as an ONNX graph from "input" to "output".
func (a *Affine) ONNX(name string) (*onnx.Model, error) {
	k := len(a.Bias)
	d := len(a.Weights) / k
	value := func(name string, width int) []onnx.Value {
		return []onnx.Value{{Name: name, Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: width}}}}
	}
	m := &onnx.Model{Name: name, Inputs: value("input", d), Outputs: value("output", k)}
	b := onnxbuild.Into(&m.Nodes)
	rows := "input"
	if a.Shift.by != nil {
		m.Tensors = append(m.Tensors, tensor("shift", a.Shift.by, d))
		rows = b.Named("subtract").Add("Sub", "shifted", []string{"input", "shift"})
	}
	m.Tensors = append(m.Tensors, tensor("weights", a.Weights, d, k), tensor("bias", a.Bias, k))
	b.Named("multiply").Add("Gemm", "output", []string{rows, "weights", "bias"})
	return m, m.Check()
}

func tensor(name string, x []float32, shape ...int) onnx.Tensor {
	data := make([]byte, 0, 4*len(x))
	for _, v := range x {
		data = binary.LittleEndian.AppendUint32(data, math.Float32bits(v))
	}
	return onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape, Data: data}
}
