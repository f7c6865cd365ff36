package nn_test

import (
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/worker/nn"
)

// This example adds a rank-4 adapter to one layer and lists the weights of the resulting network. To fine-tune a
// pretrained model, pass the adapters to File.Net of package pretrained, which also sets the network's Base.
func ExampleLoRA() {
	net := nn.Net{
		Input: nn.Shape{64},
		Layer: nn.Sequential{
			nn.Name("hidden", nn.Linear{Out: 128}),
			nn.ReLU{},
			nn.Name("head", nn.Linear{Out: 10}),
		},
		Loss:     nn.CrossEntropy{},
		Adapters: []nn.LoRA{{Rank: 4, Alpha: 8, Of: "hidden"}},
	}
	weights, _, err := net.Weights()
	if err != nil {
		log.Fatal(err)
	}
	for _, w := range weights {
		fmt.Println(w.Name, []int(w.Shape))
	}
	// Output:
	// hidden.weight [64 128]
	// hidden.bias [128]
	// hidden.lora_A.weight [4 64]
	// hidden.lora_B.weight [128 4]
	// head.weight [128 10]
	// head.bias [10]
}
