package main

import "github.com/gorun-ml/gorun/worker/nn"

// tokens is the length of the transformer's sequences.
const tokens = 64

// models lists the benchmarked models by name. It must match torch_step.py.
var models = map[string]struct {
	net    func() nn.Net
	sample func(i int, shape nn.Shape) (input, target []float32)
}{
	"mlp":         {mlp, image},
	"lenet":       {lenet, image},
	"resnet18":    {resnet18, image},
	"transformer": {transformer, text},
}

func mlp() nn.Net {
	return nn.Net{Input: nn.Shape{784}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Linear{Out: 512}, nn.ReLU{}, nn.Linear{Out: 256}, nn.ReLU{}, nn.Linear{Out: 10},
	}}
}

func lenet() nn.Net {
	return nn.Net{Input: nn.Shape{1, 28, 28}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Name("conv1", nn.Conv2D{Out: 20, Kernel: 5}),
		nn.ReLU{},
		nn.MaxPool2D{Kernel: 2},
		nn.Name("conv2", nn.Conv2D{Out: 50, Kernel: 5}),
		nn.ReLU{},
		nn.MaxPool2D{Kernel: 2},
		nn.Flatten{},
		nn.Name("fc1", nn.Linear{Out: 500}),
		nn.ReLU{},
		nn.Name("fc2", nn.Linear{Out: 10}),
	}}
}

func resnet18() nn.Net {
	return nn.Net{Input: nn.Shape{3, 32, 32}, Loss: nn.CrossEntropy{}, Layer: nn.ResNet18(10)}
}

func transformer() nn.Net {
	return nn.Net{Input: nn.Shape{tokens}, Loss: nn.CrossEntropy{}, Layer: nn.GPT{Vocabulary: 256, Width: 128, Heads: 4, Blocks: 2}}
}
