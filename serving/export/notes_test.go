package export_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// TestACheckpointIsExportedWithoutItsProgram compares the model that a checkpoint's notes give
// with what the program saves itself.
func TestACheckpointIsExportedWithoutItsProgram(t *testing.T) {
	net := nn.Net{Input: nn.Shape{1, 8, 8}, Loss: nn.CrossEntropy{}, Seed: 9, Layer: nn.Sequential{
		nn.Conv2D{Out: 3, Kernel: 3}, nn.BatchNorm2D{}, nn.ReLU{}, nn.Flatten{}, nn.Linear{Out: 4},
	}}
	trained, err := model.Of(net)
	if err != nil {
		t.Fatal(err)
	}
	var tensors []checkpoint.Tensor
	for _, p := range append(trained.Params(), trained.Buffers()...) {
		tensors = append(tensors, checkpoint.Tensor(p))
	}
	whole := export.Trained{Net: net, Tensors: tensors, Digest: func() string { return "sha256:1" }, Preprocessing: &bundle.Preprocessing{Divide: 255}}
	meta := checkpoint.Meta{Job: "j", Run: "r", Generation: 2, Ranks: 3, Step: 40, Seed: 9, Extra: export.Notes(whole)()}
	held := append(tensors[:len(tensors):len(tensors)], checkpoint.Tensor{Name: "optimizer.m", Shape: []int{1}, Data: kernels.Of([]float32{7})})

	var sums [2][]byte
	for i := range sums {
		dir := filepath.Join(t.TempDir(), "m")
		for again := range 2 {
			version, added, err := export.Checkpoint(dir, meta, held)
			if err != nil || version != 1 || added != (again == 0) {
				t.Fatalf("version %d, %v, %v", version, added, err)
			}
		}
		if err := bundle.Verify(dir); err != nil {
			t.Error(err)
		}
		if sums[i], err = os.ReadFile(filepath.Join(dir, "SHA256SUMS")); err != nil {
			t.Fatal(err)
		}
		p, err := bundle.Provenance(dir, 1)
		if err != nil || p["data"] != "sha256:1" || p["steps"] != "40" || p["generations"] != "2: 3 ranks" {
			t.Errorf("provenance %v, %v", p, err)
		}
		weights, _, err := checkpoint.ReadModel(filepath.Join(dir, "1", "model.safetensors"))
		if err != nil || len(weights) != len(tensors) {
			t.Errorf("%d tensors, want the model's %d alone: %v", len(weights), len(tensors), err)
		}
		saved := filepath.Join(t.TempDir(), "m")
		if _, err := export.Save(saved, whole); err != nil {
			t.Fatal(err)
		}
		same(t, dir, saved)
	}
	if !bytes.Equal(sums[0], sums[1]) {
		t.Error("the same checkpoint has given other bytes")
	}
}

// same fails unless both bundles' first version has the same nodes and weights.
func same(t *testing.T, one, other string) {
	t.Helper()
	a, err := bundle.Load(one, 1)
	if err != nil {
		t.Fatal(err)
	}
	b, err := bundle.Load(other, 1)
	if err != nil {
		t.Fatal(err)
	}
	if len(a.Nodes) != len(b.Nodes) || len(a.Tensors) != len(b.Tensors) || len(a.Inputs) != 1 {
		t.Fatalf("%d nodes, %d tensors, %d inputs, want %d, %d, 1", len(a.Nodes), len(a.Tensors), len(a.Inputs), len(b.Nodes), len(b.Tensors))
	}
	for _, w := range b.Tensors {
		if got := a.Tensor(w.Name); got == nil || !bytes.Equal(got.Data, w.Data) {
			t.Errorf("tensor %s differs", w.Name)
		}
	}
}

func TestACheckpointThatCanNotBeExportedSaysWhy(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	if _, _, err := export.Checkpoint(dir, checkpoint.Meta{}, nil); !errors.Is(err, export.ErrNoNetwork) {
		t.Errorf("without notes: %v", err)
	}
	odd := nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: apply(custom{})}
	if _, _, err := export.Checkpoint(dir, checkpoint.Meta{Extra: export.Notes(export.Trained{Net: odd})()}, nil); err == nil || !strings.Contains(err.Error(), "cannot be exported to ONNX") {
		t.Errorf("with an operator that ONNX lacks: %v", err)
	}
	net := nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: nn.Linear{Out: 1}}
	if _, _, err := export.Checkpoint(dir, checkpoint.Meta{Extra: export.Notes(export.Trained{Net: net})()}, nil); err == nil || !strings.Contains(err.Error(), "parameter weight") {
		t.Errorf("without its weights: %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("something was written: %v", err)
	}
}
