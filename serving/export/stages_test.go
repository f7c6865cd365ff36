package export_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/seat/seattest"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

func TestAStagedGraphExportsTheSameModel(t *testing.T) {
	build := func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x, y := graph.Input(g, "x", rows, 3), graph.Input(g, "y", rows, 3)
		net := graph.Net{Inputs: G.Nodes{x, y}, Outputs: x}
		for _, name := range []string{"w1", "w2", "w3"} {
			w := graph.Param(g, name, graph.HeNormal(1, name), 3, 3)
			net.Params, net.Outputs = append(net.Params, w), G.Must(G.Tanh(G.Must(G.Mul(net.Outputs, w))))
		}
		net.Losses = G.Must(graph.SquaredError(net.Outputs, y))
		return net, nil
	}
	row := func(sample int, inputs ...[]float32) error {
		copy(inputs[0], []float32{1, float32(sample), 0})
		copy(inputs[1], []float32{0, 1, 0})
		return nil
	}
	saved := func(stages int) []byte {
		dir := filepath.Join(t.TempDir(), "net")
		job := &seattest.Job{Ranks: stages, Main: func(ctx context.Context) error {
			m, err := graph.New(build)
			if err != nil {
				return err
			}
			trained := export.Trained{Net: m}
			st := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.1), Stages: stages, Accumulate: 2}
			st.Notes, st.CheckOutput = export.Notes(trained), export.Check(dir, trained)
			return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
				for step := range s.Steps(worker.Sampler{Samples: 8, Batch: 4, Epochs: 1}) {
					if _, err := s.Train(step, row); err != nil {
						return err
					}
				}
				return export.FromSession(s, dir, trained)
			})
		}}
		if err := job.Run(); err != nil {
			t.Fatal(err)
		}
		file, err := os.ReadFile(filepath.Join(dir, "1", "model.onnx"))
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	if !bytes.Equal(saved(3), saved(1)) {
		t.Error("3 stages export another model than one rank")
	}
}
