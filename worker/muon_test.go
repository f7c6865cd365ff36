package worker_test

import (
	"testing"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

func TestSteadyStepWithMuonAllocatesNothing(t *testing.T) {
	for name, c := range map[string]struct{ ranks, split int }{"data parallel": {2, 1}, "split, with a spare": {3, 2}} {
		t.Run(name, func(t *testing.T) {
			worker.AllocatesNothing(t, c.ranks, func() (*worker.State, error) {
				layers := nn.Sequential{nn.Linear{Out: 8}, nn.Tanh{}, nn.Linear{Out: 6}, nn.Tanh{}, nn.Linear{Out: 1}}
				m, err := model.Of(nn.Net{Input: nn.Shape{20}, Layer: layers, Loss: nn.SquaredError{}})
				return &worker.State{Model: m, Optimizer: &optimizer.Muon{}, Rate: worker.Constant(0.01), ClipNorm: 1, Split: c.split}, err
			})
		})
	}
}
