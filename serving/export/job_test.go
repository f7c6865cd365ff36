package export_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/graph"
	G "gorgonia.org/gorgonia"
)

func TestBenchmarkPublishesNothingWithoutSession(t *testing.T) {
	t.Setenv(control.BenchmarkVariable, "true")
	dir := filepath.Join(t.TempDir(), "m")
	x := graph.Input(G.NewGraph(), "x", 3, 2)
	if version, err := export.Save(dir, export.Trained{Net: graph.Between(G.Nodes{x}, G.Nodes{G.Must(G.Tanh(x))})}); version != 0 || err != nil {
		t.Errorf("Save = %d, %v, want no version and no error", version, err)
	}
	if _, added, err := export.Checkpoint(dir, checkpoint.Meta{}, nil); added || err != nil {
		t.Errorf("Checkpoint = %v, %v, want no version and no error", added, err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat of the bundle = %v, want no bundle", err)
	}
}

func TestCheckpointOfDistProgramAdvisesSave(t *testing.T) {
	_, _, err := export.Checkpoint(t.TempDir(), checkpoint.Meta{}, []checkpoint.Tensor{{Name: "extra.dist.progress"}})
	if !errors.Is(err, export.ErrNoNetwork) || !strings.Contains(err.Error(), "graph.Between") || strings.Contains(err.Error(), "Notes") {
		t.Errorf("Checkpoint = %v, want ErrNoNetwork with the advice to use graph.Between", err)
	}
}
