package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/worker"
)

// golden are runs whose losses torch_step.py has written to testdata, with
//
//	bin/step -model M -save-initial FILE
//	torch_step.py -model M -batch B -steps S -pool P -rate R -initial FILE -losses testdata/M.txt
var golden = []options{
	{model: "mlp", batch: 8, steps: 200, pool: 16, rate: 0.01},
	{model: "lenet", batch: 8, steps: 200, pool: 16, rate: 0.0005},
	{model: "transformer", batch: 2, steps: 200, pool: 16, rate: 0.01},
	{model: "resnet18", batch: 4, steps: 200, pool: 16, rate: 0.00001},
}

// all has ResNet-18 take all its steps too, which takes minutes.
var all = flag.Bool("all", false, "take all steps of the golden runs")

// TestLossesAreTorchs trains each model from torch's weights on torch's samples.
func TestLossesAreTorchs(t *testing.T) {
	testsize.Long(t)
	for _, o := range golden {
		t.Run(o.model, func(t *testing.T) {
			text, err := os.ReadFile("testdata/" + o.model + ".txt")
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Fields(string(text))
			if len(lines) != o.steps {
				t.Fatalf("%d golden losses, want %d", len(lines), o.steps)
			}
			if o.model == "resnet18" && !*all {
				o.steps = 5
			}
			if testsize.Small() {
				o.steps = min(o.steps/2, 20)
			}
			state, data, err := o.prepare()
			if err != nil {
				t.Fatal(err)
			}
			var losses []float64
			if err := worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
				_, losses, err = o.measure(s, data)
				return err
			}); err != nil {
				t.Fatal(err)
			}
			worst, at := 0.0, 0
			for i, got := range losses {
				var want float64
				if _, err := fmt.Sscan(lines[i], &want); err != nil {
					t.Fatal(err)
				}
				if d := approx.Diff(got, want); d > worst {
					worst, at = d, i
				}
			}
			t.Logf("largest difference: %.2g at step %d", worst, at)
			if !(worst <= 1e-3) {
				t.Errorf("loss of step %d is %.6f, torch's %s", at, losses[at], lines[at])
			}
		})
	}
}
