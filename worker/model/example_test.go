package model_test

import (
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// This example creates an image classifier and freezes its convolution, so that only the head is trained. To train
// the model, set it as the Model of a worker.State and call worker.Run.
func ExampleOf() {
	m, err := model.Of(nn.Net{
		Input: nn.Shape{1, 28, 28},
		Layer: nn.Sequential{
			nn.Name("conv", nn.Conv2D{Out: 8, Kernel: 5}),
			nn.ReLU{},
			nn.MaxPool2D{Kernel: 2},
			nn.Flatten{},
			nn.Name("head", nn.Linear{Out: 10}),
		},
		Loss: nn.CrossEntropy{},
		Seed: 1,
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := m.Freeze("conv"); err != nil {
		log.Fatal(err)
	}

	for _, p := range m.Params() {
		fmt.Println("trainable:", p.Name, p.Shape)
	}
	for _, p := range m.Buffers() {
		fmt.Println("frozen:", p.Name, p.Shape)
	}
	// Output:
	// trainable: head.weight [1152 10]
	// trainable: head.bias [10]
	// frozen: conv.weight [8 1 5 5]
	// frozen: conv.bias [8]
}
