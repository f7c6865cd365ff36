package graph_test

import (
	"context"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

// constantInputs has one sample in which each input is filled with its own value.
type constantInputs []float32

func (constantInputs) Len() int { return 1 }

func (c constantInputs) Row(_ int, inputs ...[]float32) error {
	for k, row := range inputs {
		for i := range row {
			row[i] = c[k]
		}
	}
	return nil
}

// withThirdInput builds a model whose output is 0. The input z weighs the loss, or is a second feature.
func withThirdInput(feature bool) func(g *G.ExprGraph, rows int) (graph.Net, error) {
	return func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x, y, z := graph.Input(g, "x", rows, 2), graph.Input(g, "y", rows, 1), graph.Input(g, "z", rows, 1)
		w := graph.Param(g, "w", graph.Fill(0), 2, 1)
		out := G.Must(G.Mul(x, w))
		weighted := G.Must(G.HadamardProd(out, z))
		if feature {
			out = weighted
		}
		losses, err := graph.SquaredError(weighted, y)
		return graph.Net{Inputs: G.Nodes{x, y, z}, Params: G.Nodes{w}, Losses: losses, Outputs: out}, err
	}
}

func TestValidationTarget(t *testing.T) {
	own := func(_, target []float32) float64 { return float64(target[0]) }
	data := constantInputs{1, 2, 3}
	for name, c := range map[string]struct {
		feature bool
		target  string
		metric  worker.Metric
		want    float64 // 0 for a refusal
		text    string
	}{
		"named":           {false, "y", worker.AbsoluteError, 2, ""},
		"misnamed":        {false, "label", worker.AbsoluteError, 0, `Target is "label", but the model's inputs are x, y, z`},
		"ambiguous":       {false, "", worker.AbsoluteError, 0, "set Validation.Target to one of y, z"},
		"the only fit":    {true, "", worker.AbsoluteError, 2, "use input y as their target"},
		"a custom metric": {false, "", own, 3, "warning: validation metrics get the last input, z,"},
	} {
		t.Run(name, func(t *testing.T) {
			got := 0.0
			j := seattest.Job{Ranks: 1, Main: func(ctx context.Context) error {
				m, err := graph.New(withThirdInput(c.feature))
				if err != nil {
					return err
				}
				st := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0)}
				st.Validation = worker.Validation{Data: data, Metrics: worker.Metrics{"m": c.metric}, Target: c.target}
				return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
					err := s.Fit(worker.Sampler{Data: data, Batch: 2, Epochs: 1})
					got = s.Validated()["m"]
					return err
				})
			}}
			err := j.Run()
			text := strings.Join(j.Said(), "\n")
			if err != nil {
				text = err.Error()
			}
			if got != c.want || (err != nil) != (c.want == 0) || !strings.Contains(text, c.text) {
				t.Errorf("metric %v and %q, want %v and %q", got, text, c.want, c.text)
			}
		})
	}
}
