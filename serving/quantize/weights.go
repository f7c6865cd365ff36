package quantize

import (
	"math"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// numbers decodes a float32 tensor.
func numbers(t *onnx.Tensor) []float32 { return numeric.Decode[float32](t.Data) }

func floats(name string, x []float32, shape ...int) onnx.Tensor {
	return onnx.Tensor{Name: name, Type: onnx.Float32, Shape: append([]int{}, shape...), Data: numeric.Encode(x...)}
}

// largest8 is the largest magnitude of a quantized weight. CPUs with AVX2 but without VNNI add two input-weight
// products in 16 bits, and 255·64·2 still fits. With larger weights, ONNX Runtime computes wrong results on those
// CPUs.
const largest8 = 64

// integer8 quantizes a weight to 8 bits with one scale per output channel along axis. The integers range from
// -largest8 to largest8.
func integer8(t *onnx.Tensor, axis int) (whole onnx.Tensor, scales []float32) {
	x := numbers(t)
	outputs, inner := t.Shape[axis], 1
	for _, d := range t.Shape[axis+1:] {
		inner *= d
	}
	scales = make([]float32, outputs)
	for i, v := range x {
		k := i / inner % outputs
		scales[k] = max(scales[k], float32(math.Abs(float64(v))))
	}
	for k := range scales {
		scales[k] /= largest8
		if scales[k] == 0 {
			scales[k] = 1
		}
	}
	whole = onnx.Tensor{Name: t.Name + "_int8", Type: onnx.Int8, Shape: t.Shape, Data: make([]byte, len(x))}
	for i, v := range x {
		q := math.RoundToEven(float64(v / scales[i/inner%outputs]))
		whole.Data[i] = byte(int8(max(-largest8, min(largest8, q))))
	}
	return whole, scales
}

// float16 stores weights in 16 bits, each followed by a Cast that runtimes evaluate once at load time.
func (e *editor) float16() {
	for i := range e.from.Tensors {
		t := &e.from.Tensors[i]
		if t.Type != onnx.Float32 || len(t.Data)/4 < minElements {
			continue
		}
		half := onnx.Tensor{Name: t.Name + "_float16", Type: onnx.Float16, Shape: t.Shape, Data: make([]byte, len(t.Data)/2)}
		kernels.Convert(kernels.Vector{Type: kernels.Float16, Bytes: half.Data}, kernels.Of(numbers(t)))
		e.tensor(half)
		onnxbuild.Into(&e.to.Nodes).Named(t.Name+"_cast").Add("Cast", t.Name, []string{half.Name}, onnx.Attribute{Name: "to", Value: int64(onnx.Float32)})
		e.changed++
	}
	e.to.Nodes = append(e.to.Nodes, e.from.Nodes...)
	e.copyUsedTensors()
}
