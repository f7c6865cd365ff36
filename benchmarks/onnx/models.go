package main

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// subject is a model that is measured.
type subject struct {
	name string
	file func() ([]byte, error)
}

var made = []subject{
	{"ResNet-18", func() ([]byte, error) { return written(nn.Shape{3, 224, 224}, resNet()) }},
	{"BERT-base", func() ([]byte, error) { return written(nn.Shape{128}, encoder(12, 768, 12)) }},
}

// resNet returns ResNet-18 (He et al. 2015) for images of 224 × 224 pixels.
func resNet() nn.Layer {
	net := nn.Sequential{
		nn.Name("conv1", nn.Conv2D{Out: 64, Kernel: 7, Stride: 2, Padding: 3, NoBias: true}),
		nn.Name("bn1", nn.BatchNorm2D{}),
		nn.ReLU{},
		nn.MaxPool2D{Kernel: 3, Stride: 2, Padding: 1},
	}
	for i, out := range []int{64, 128, 256, 512} {
		net = append(net, nn.Name(fmt.Sprintf("layer%d", i+1), nn.Sequential{nn.BasicBlock{Out: out, Stride: min(1+i, 2)}, nn.BasicBlock{Out: out}}))
	}
	return append(net, nn.GlobalAvgPool2D{}, nn.Name("fc", nn.Linear{Out: 1000}))
}

// encoder returns a transformer with bidirectional attention.
func encoder(blocks, width, heads int) nn.Layer {
	all := make(nn.Sequential, blocks)
	for i := range all {
		all[i] = nn.TransformerBlock{Heads: heads, Depth: blocks}
	}
	return nn.Sequential{
		nn.Name("token", nn.Embedding{Vocabulary: 30522, Width: width, Init: nn.Normal(0.02)}),
		nn.Name("position", nn.Position{}),
		nn.Name("blocks", all),
		nn.Name("norm", nn.LayerNorm{}),
	}
}

// written exports a network with its initial weights as ONNX. Inference time does not depend on the weights.
func written(input nn.Shape, layer nn.Layer) ([]byte, error) {
	net := nn.Net{Input: input, Layer: layer, Loss: nn.SquaredError{}, Seed: 1}
	m, err := model.Of(net)
	if err != nil {
		return nil, err
	}
	weights := make(map[string][]float32)
	for _, p := range append(m.Params(), m.Buffers()...) {
		weights[p.Name] = kernels.As[float32](p.Data)
	}
	described, err := export.Network(net, "net", func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		return nil, err
	}
	return described.Marshal()
}
