//go:build gpu

package device_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// wideAdam has 16 MB of weights. The rank's scratch memory takes another 34 MB of its GPU.
var wideAdam = layers(embedding, wide, wide, wide, wide, wide).with(optimizedBy[optimizer.Adam])

var wide = nn.Linear{Out: 1000}

// dryGPU requires a fake GPU that executes nothing. The result sets its size.
func dryGPU(t *testing.T) (resize func(megabytes int)) {
	obey := fakeFunction[func(string) int32](t, "fakeObey")
	t.Cleanup(func() { obey("") })
	selectDevice(t, "cuda", "true")
	return func(megabytes int) { obey(fmt.Sprint("dry=1 memory=", megabytes*1e6)) }
}

func TestEvaluationNeedsNoSecondCopyOfTheWeightsOnGPU(t *testing.T) {
	resize := dryGPU(t)
	for megabytes, newState := range map[int]setup{
		34 + 2*16 + 8: wideAdam.with(shardOptimizer), // the moments are offloaded
		34 + 4*16 + 8: wideAdam,
	} {
		resize(megabytes)
		st := newState(t)
		err := worker.Run(t.Context(), st, func(ctx context.Context, s *worker.Session) error {
			if !strings.HasPrefix(s.Device(), "GPU") {
				t.Errorf("the device before the loop is %q", s.Device())
			}
			const rows = 2 // the loop keeps the compiled evaluation
			if err := errors.Join(st.Model.Compile(rows), new(result).evaluate(ctx, s)); err != nil {
				return err
			}
			for step := range s.Steps(worker.Sampler{Samples: rows, Batch: rows, Epochs: 2}) {
				_, _ = s.Train(step, readSample) // s.Err has the errors
				_ = new(result).evaluate(ctx, s)
			}
			return s.Err()
		})
		if err != nil {
			t.Errorf("with %d MB: %v", megabytes, err)
		}
	}
}

func TestFullGPUGetsAdviceThatCanHelp(t *testing.T) {
	resize := dryGPU(t)
	for megabytes, want := range map[int]string{
		1:  "): check with nvidia-smi",
		50: "with any batch size: partition the model",
		80: "use a smaller batch or gradient accumulation, partition the model",
	} {
		resize(megabytes)
		if _, err := train(t.Context(), wideAdam(t)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %d MB: %v, want %q", megabytes, err, want)
		}
	}
}
