package export_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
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
	model := func(dir string) []byte {
		file, err := os.ReadFile(filepath.Join(dir, "1", "model.onnx"))
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	// saved returns the model that the job saves, and the one that is made from its last checkpoint.
	saved := func(stages int, average float64) (own, ofCheckpoint []byte) {
		dir, checkpoints := filepath.Join(t.TempDir(), "net"), t.TempDir()
		job := &seattest.Job{Ranks: stages, Saves: control.Checkpointing{Dir: checkpoints}, Main: func(ctx context.Context) error {
			m, err := graph.New(build)
			if err != nil {
				return err
			}
			trained := export.Trained{Net: m}
			st := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.1), Stages: stages, Accumulate: 2}
			st.Average, st.Notes, st.CheckOutput = average, export.Notes(trained), export.Check(dir, trained)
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
		archive := must(checkpoint.Open(checkpoints, os.LookupEnv))
		defer archive.Close()
		last, other := must(archive.Latest(t.Context(), "")), filepath.Join(t.TempDir(), "net")
		if _, _, err := export.Checkpoint(other, last.Meta, last.Tensors); err != nil {
			t.Fatal(err)
		}
		return model(dir), model(other)
	}
	want, _ := saved(1, 0)
	if own, ofCheckpoint := saved(3, 0); !bytes.Equal(own, want) || !bytes.Equal(ofCheckpoint, want) {
		t.Error("3 stages, or their checkpoint, export another model than one rank")
	}
	averaged, _ := saved(1, 0.9)
	own, ofCheckpoint := saved(3, 0.9)
	if !bytes.Equal(own, averaged) || bytes.Equal(own, want) {
		t.Error("3 stages don't export the averaged weights")
	}
	if !bytes.Equal(ofCheckpoint, want) {
		t.Error("the checkpoint of 3 stages doesn't export the weights of its step")
	}
}
