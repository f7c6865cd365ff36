package trees_test

import (
	"context"
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/worker"
)

// This example fits a regression model to a table in memory and predicts two new rows. To train on CSV or Parquet
// files that are sharded across the ranks, use [table.Open] instead of [table.Of].
func ExampleFit() {
	houses, err := table.Of(table.Memory{
		Columns: []table.Column{{Name: "area"}, {Name: "floor"}},
		Dense: []float32{
			40, 1,
			50, 2,
			90, 1,
			100, 2,
		},
		Target: []float32{100, 100, 300, 300}, // the price
	})
	if err != nil {
		log.Fatal(err)
	}

	var model *trees.Model
	err = worker.Run(context.Background(), nil, func(_ context.Context, s *worker.Session) (err error) {
		model, err = trees.Fit(s, houses, trees.Options{Trees: 30, Depth: 2, Rate: 0.3})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	prices := make([]float32, 2)
	model.Predict(table.Block{Rows: 2, Dense: []float32{45, 2, 95, 1}}, prices)
	fmt.Printf("%.0f\n", prices)
	// Output: [100 300]
}
