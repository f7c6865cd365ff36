package main

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// TestBundlesAnswerAsWasTrained trains each network for a while, saves it, and compares what
// the engine makes of the bundle with the trained graph's outputs, for some of MNIST's test
// images.
func TestBundlesAnswerAsWasTrained(t *testing.T) {
	testsize.Long(t)
	train, test, err := digits.Files{}.Load()
	if err != nil {
		t.Fatal(err)
	}
	images := test.Len() / 5
	if testsize.Small() {
		images /= 4
	}
	const batch, steps = 100, 50
	for _, kind := range []string{"mlp", "cnn"} {
		t.Run(kind, func(t *testing.T) {
			model, err := network(kind, train.Shape)
			if err != nil {
				t.Fatal(err)
			}
			dir := filepath.Join(t.TempDir(), "mnist")
			state := &worker.State{Model: model, Optimizer: &optimizer.SGD{Momentum: 0.9}, Rate: worker.Constant(0.05)}
			err = worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
				for step := range s.Steps(worker.Sampler{Samples: batch * steps, Batch: batch, Epochs: 1, Seed: 1}) {
					if _, err := s.Train(step, train.Row); err != nil {
						return err
					}
				}
				return export.FromSession(s, dir, export.Trained{Net: model})
			})
			if err != nil {
				t.Fatal(err)
			}
			if err := bundle.Verify(dir); err != nil {
				t.Fatal(err)
			}
			file, err := bundle.Load(dir, 1)
			if err != nil {
				t.Fatal(err)
			}
			served, err := engine.Load(file)
			if err != nil {
				t.Fatal(err)
			}
			inputs := model.Inputs()
			pixels, labels := kernels.As[float32](inputs[0].Data), kernels.As[float32](inputs[1].Data)
			in := serving.Tensor{Name: export.Input, Type: serving.FP32, Shape: inputs[0].Shape, Data: inputs[0].Data.Bytes}
			worst, right := 0.0, 0
			for from := 0; from < images; from += batch {
				for i := range batch {
					if err := test.Row(from+i, pixels[i*test.Pixels():][:test.Pixels()], labels[i*digits.Classes:][:digits.Classes]); err != nil {
						t.Fatal(err)
					}
				}
				want, err := model.Forward()
				if err != nil {
					t.Fatal(err)
				}
				out, err := served.Run([]serving.Tensor{in})
				if err != nil {
					t.Fatal(err)
				}
				got := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data})
				worst = max(worst, approx.MaxDiff(got, kernels.As[float32](want.Data)))
				for i := range batch {
					right += int(test.Right(from+i, got[i*digits.Classes:][:digits.Classes]))
				}
			}
			t.Logf("%d images, %.1f %% right, largest difference %.2g", images, 100*float64(right)/float64(images), worst)
			if !(worst <= 1e-5) {
				t.Errorf("largest difference %v, want at most 1e-5", worst)
			}
			if right < images/2 {
				t.Errorf("%d of %d are right: nothing was learnt, so nothing was compared", right, images)
			}
		})
	}
}
