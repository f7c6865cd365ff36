package engine_test

import (
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/nn"
)

// This example exports a network to ONNX and runs it on a batch of two rows. To run an existing ONNX file, pass its
// contents to [engine.Open].
func Example() {
	net := nn.Net{
		Input: nn.Shape{2},
		Layer: nn.Sequential{nn.Name("fc", nn.Linear{Out: 1}), nn.ReLU{}},
		Loss:  nn.SquaredError{},
	}
	weights := map[string][]float32{"fc.weight": {2, 3}, "fc.bias": {1}} // normally the result of training
	exported, err := export.Network(net, "example", func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		log.Fatal(err)
	}

	e, err := engine.Load(exported)
	if err != nil {
		log.Fatal(err)
	}
	outputs, err := e.Run([]serving.Tensor{{
		Name:  e.Inputs()[0].Name,
		Type:  serving.FP32,
		Shape: []int{2, 2},
		Data:  kernels.Of([]float32{1, 1, -1, -1}).Bytes,
	}})
	if err != nil {
		log.Fatal(err)
	}
	values := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: outputs[0].Data})
	fmt.Println("shape", outputs[0].Shape, "values", values)
	// Output: shape [2 1] values [6 0]
}
