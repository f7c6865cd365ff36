package data_test

import (
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/worker/data"
)

// This example builds a data set from values in memory, with standardized features and class labels, and holds out
// part of it for validation. A Set can be used as the Data of a worker.Sampler.
func Example() {
	// Four samples with two features each.
	features := &data.Numbers{Each: 2, Values: []float32{
		1, 10,
		3, 10,
		1, 30,
		3, 30,
	}}
	labels, _, err := data.NewClasses([]string{"cat", "dog", "cat", "dog"}, []string{"cat", "dog"})
	if err != nil {
		log.Fatal(err)
	}
	means, deviations, err := data.Moments(features)
	if err != nil {
		log.Fatal(err)
	}
	set, err := data.New(data.Normalize(features, means, deviations), labels)
	if err != nil {
		log.Fatal(err)
	}

	x, y := make([]float32, 2), make([]float32, 1)
	if err := set.Row(1, x, y); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("sample 1: features %.1f, label %v\n", x, y)

	const seed = 1
	train, validation := set.Split(0.25, seed)
	fmt.Println(train.Len(), "for training,", validation.Len(), "for validation")
	// Output:
	// sample 1: features [1.0 -1.0], label [1]
	// 3 for training, 1 for validation
}
