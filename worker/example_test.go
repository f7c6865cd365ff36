package worker_test

import (
	"context"
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// This example fits the line y = 2x + 1. Without a launcher, it runs as a job with one rank. The same code trains on
// four ranks under gorun -np 4. In a real program, call Run from the function that you pass to [worker.Main].
func ExampleRun() {
	m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: nn.Linear{Out: 1}, Loss: nn.SquaredError{}})
	if err != nil {
		log.Fatal(err)
	}
	read := func(sample int, inputs ...[]float32) error {
		x := float32(sample)/32 - 1
		inputs[0][0], inputs[1][0] = x, 2*x+1 // the input and the target
		return nil
	}

	state := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.5)}
	err = worker.Run(context.Background(), state, func(_ context.Context, s *worker.Session) error {
		// After a failure or a resize, Run calls this function again, and Steps resumes at the interrupted step.
		for step := range s.Steps(worker.Sampler{Samples: 64, Batch: 16, Epochs: 20}) {
			if _, err := s.Train(step, read); err != nil {
				return err
			}
		}
		return s.Err()
	})
	if err != nil {
		log.Fatal(err)
	}

	weight, bias := m.Params()[0], m.Params()[1]
	fmt.Printf("y = %.2fx + %.2f\n", kernels.As[float32](weight.Data)[0], kernels.As[float32](bias.Data)[0])
	// Output: y = 2.00x + 1.00
}

// This example trains a classifier and measures its accuracy on a test set.
func ExampleSession_Evaluate() {
	// The label is 1 for positive inputs and 0 for negative inputs.
	all, err := data.New(
		&data.Numbers{Each: 1, Values: []float32{-4, 4, -2, 2, -1, 1, -3, 3}},
		&data.Numbers{Each: 1, Values: []float32{0, 1, 0, 1, 0, 1, 0, 1}},
	)
	if err != nil {
		log.Fatal(err)
	}
	train, test := all.Slice(0, 6), all.Slice(6, 8)
	m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: nn.Linear{Out: 2}, Loss: nn.CrossEntropy{}})
	if err != nil {
		log.Fatal(err)
	}

	state := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.5)}
	err = worker.Run(context.Background(), state, func(_ context.Context, s *worker.Session) error {
		if err := s.Fit(worker.Sampler{Data: train, Batch: 6, Epochs: 20}); err != nil {
			return err
		}
		// Every rank calls Evaluate. test.Right scores a correct prediction as 1, so the mean is the accuracy.
		accuracy, err := s.Evaluate(test.Len(), test.Row, test.Right)
		if err != nil {
			return err
		}
		if s.Rank() == 0 {
			fmt.Printf("test accuracy: %.0f%%\n", 100*accuracy)
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: test accuracy: 100%
}

// This example validates after each epoch, stops early when the validation loss stops improving, and keeps the best
// weights.
func ExampleSession_Fit() {
	// The label is 1 for positive inputs and 0 for negative inputs.
	all, err := data.New(
		&data.Numbers{Each: 1, Values: []float32{-4, 4, -2, 2, -1, 1, -3, 3}},
		&data.Numbers{Each: 1, Values: []float32{0, 1, 0, 1, 0, 1, 0, 1}},
	)
	if err != nil {
		log.Fatal(err)
	}
	train, validation := all.Slice(0, 6), all.Slice(6, 8)
	m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: nn.Linear{Out: 2}, Loss: nn.CrossEntropy{}})
	if err != nil {
		log.Fatal(err)
	}

	state := &worker.State{
		Model:     m,
		Optimizer: &optimizer.SGD{},
		Rate:      worker.Constant(0.5),
		Validation: worker.Validation{
			Data:     validation,
			Metrics:  worker.Metrics{"val_accuracy": worker.Accuracy},
			Patience: 3,
			KeepBest: true,
		},
	}
	err = worker.Run(context.Background(), state, func(_ context.Context, s *worker.Session) error {
		if err := s.Fit(worker.Sampler{Data: train, Batch: 6, Epochs: 20}); err != nil {
			return err
		}
		if s.Rank() == 0 {
			fmt.Printf("validation accuracy: %.0f%%\n", 100*s.Validated()["val_accuracy"])
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: validation accuracy: 100%
}
