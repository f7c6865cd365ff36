package checkpoint_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// This example saves weights as a safetensors file and restores them into existing memory.
func Example() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "model.safetensors")

	trained := []checkpoint.Tensor{{Name: "fc.weight", Shape: []int{2, 2}, Data: kernels.Of([]float32{1, 2, 3, 4})}}
	if err := checkpoint.WriteModel(path, trained, map[string]string{"epochs": "3"}); err != nil {
		log.Fatal(err)
	}

	saved, metadata, err := checkpoint.ReadModel(path)
	if err != nil {
		log.Fatal(err)
	}
	// Restore copies nothing unless every tensor matches.
	weight := make([]float32, 4)
	params := []checkpoint.Tensor{{Name: "fc.weight", Shape: []int{2, 2}, Data: kernels.Of(weight)}}
	if err := checkpoint.Restore(params, saved); err != nil {
		log.Fatal(err)
	}
	fmt.Println(weight, "after", metadata["epochs"], "epochs")
	// Output: [1 2 3 4] after 3 epochs
}
