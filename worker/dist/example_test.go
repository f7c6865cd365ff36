package dist_test

import (
	"errors"
	"fmt"
	"log"
	"slices"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/worker/dist"
)

// This example is an ordinary gorgonia program that learns w in y = w·x. Only the lines that mention job or batch
// are specific to gorun. Without a launcher, it runs as a job with one rank.
func Example() {
	job := dist.Init()
	defer job.Close()

	xs := []float64{-2, -1, 1, 2, -1.5, -0.5, 0.5, 1.5}
	ys := []float64{-6, -3, 3, 6, -4.5, -1.5, 1.5, 4.5}
	const batchSize, epochs = 4, 20

	g := G.NewGraph()
	x := G.NewMatrix(g, G.Float64, G.WithShape(batchSize, 1), G.WithName("x"))
	y := G.NewMatrix(g, G.Float64, G.WithShape(batchSize, 1), G.WithName("y"))
	w := G.NewMatrix(g, G.Float64, G.WithShape(1, 1), G.WithName("w"), G.WithInit(G.Zeroes()))
	cost := G.Must(G.Mean(G.Must(G.Square(G.Must(G.Sub(G.Must(G.Mul(x, w)), y))))))
	learnables := G.Nodes{w}
	if _, err := G.Grad(cost, learnables...); err != nil {
		log.Panic(err) // unlike log.Fatal, this lets job.Close run
	}
	vm := G.NewTapeMachine(g, G.BindDualValues(learnables...))
	defer vm.Close()

	// The wrapped solver averages the gradients across ranks before each update.
	solver := job.Solver(G.NewVanillaSolver(G.WithLearnRate(0.1)), learnables)
	for _, batch := range job.Batches(len(xs), batchSize, epochs) {
		err := errors.Join(
			G.Let(x, column(xs[batch.Start:batch.End])),
			G.Let(y, column(ys[batch.Start:batch.End])),
			vm.RunAll(),
			solver.Step(G.NodesToValueGrads(learnables)),
		)
		if err != nil {
			log.Panic(err)
		}
		vm.Reset()
	}
	if job.Rank() == 0 {
		fmt.Printf("w = %.2f\n", w.Value().Data().([]float64)[0])
	}
	// Output: w = 3.00
}

// column returns a copy of values as an n × 1 matrix. It copies them because gorgonia may overwrite its inputs.
func column(values []float64) *tensor.Dense {
	return tensor.New(tensor.WithShape(len(values), 1), tensor.WithBacking(slices.Clone(values)))
}
