package export_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

// session is one that has trained a layer of two weights.
type session struct {
	rank, steps int
	said        []string
	folder, sum string
}

func (s *session) Exported(folder, sha256 string) { s.folder, s.sum = folder, sha256 }

func (s *session) Rank() int { return s.rank }

func (s *session) Trained() []checkpoint.Tensor {
	return []checkpoint.Tensor{{Name: "w.weight", Shape: []int{2, 1}, Data: kernels.Of([]float32{3, 4})}}
}

func (s *session) Provenance() map[string]string {
	return map[string]string{"run": "7f", "steps": fmt.Sprint(s.steps)}
}

func (s *session) Summary(format string, args ...any) {
	s.said = append(s.said, fmt.Sprintf(format, args...))
}

func TestASessionSavesOnceWhatItHasTrained(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "pair")
	t.Chdir(filepath.Dir(dir))
	net := nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Name("w", nn.Linear{Out: 1, NoBias: true})}
	trained := export.Trained{
		Net: net, Metrics: map[string]float64{"loss": 0.5}, Digest: func() string { return "sha256:1" },
		Preprocessing: &bundle.Preprocessing{Divide: 255, Labels: []string{"yes"}},
	}
	if err := export.FromSession(&session{rank: 1}, "pair", trained); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("rank 1 has saved something: %v", err)
	}
	s := &session{steps: 7}
	for range 2 { // the world has changed after the first
		if err := export.FromSession(s, "pair", trained); err != nil {
			t.Fatal(err)
		}
	}
	s.steps = 8
	if err := export.FromSession(s, "pair", trained); err != nil {
		t.Fatal(err)
	}
	if want := []string{"model saved to pair, version 1", "model saved to pair, version 1", "model saved to pair, version 2"}; !slices.Equal(s.said, want) {
		t.Errorf("said %q, want %q", s.said, want)
	}
	if sum, err := bundle.FileDigest(filepath.Join(s.folder, "model.onnx")); s.folder != filepath.Join(dir, "2") || sum != s.sum {
		t.Errorf("the job was told of %s with digest %s, want version 2 with %s: %v", s.folder, s.sum, sum, err)
	}
	if err := bundle.Verify(dir); err != nil {
		t.Error(err)
	}
	p, err := bundle.Provenance(dir, 2)
	if err != nil || p["data"] != "sha256:1" || p["steps"] != "8" || p["go"] == "" {
		t.Errorf("provenance %v, %v", p, err)
	}
	for name, want := range map[string]string{
		"preprocessing.json": "{\n  \"divide\": 255,\n  \"in_model\": true,\n  \"labels\": [\n    \"yes\"\n  ]\n}\n",
		"config.json":        "{\n  \"_name_or_path\": \"pair\",\n  \"id2label\": {\n    \"0\": \"yes\"\n  },\n  \"label2id\": {\n    \"yes\": 0\n  }\n}\n",
	} {
		if got, err := os.ReadFile(filepath.Join(dir, "2", name)); err != nil || string(got) != want {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

func TestASessionThatCanNotSaveSaysWhere(t *testing.T) {
	file := filepath.Join(t.TempDir(), "none")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	net := nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Name("w", nn.Linear{Out: 1, NoBias: true})}
	err := export.FromSession(&session{}, filepath.Join(file, "m"), export.Trained{Net: net})
	var disk *checkpoint.IOError
	if !errors.As(err, &disk) {
		t.Errorf("%v, want an IOError", err)
	}
}

// refusing is a session whose model is divided, within a loop over its steps.
type refusing struct{ session }

func (*refusing) Trained() []checkpoint.Tensor { return nil }

func (*refusing) Err() error { return errors.ErrUnsupported }

func TestASessionWithoutWeightsSaysWhy(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "never")
	err := export.FromSession(&refusing{}, dir, export.Trained{})
	if _, saved := os.Stat(dir); !errors.Is(err, errors.ErrUnsupported) || saved == nil {
		t.Errorf("%v, want the session's error and no folder", err)
	}
}

// unfinished is a session that was stopped, or that repeats finished work.
type unfinished struct {
	session
	err       error
	replaying bool
}

func (s *unfinished) Err() error      { return s.err }
func (s *unfinished) Replaying() bool { return s.replaying }

func TestOnlyATrainedModelIsPublished(t *testing.T) {
	net := nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Name("w", nn.Linear{Out: 1, NoBias: true})}
	for _, s := range []*unfinished{{err: errors.New("was asked to stop")}, {replaying: true}} {
		dir := filepath.Join(t.TempDir(), "pair")
		err := export.FromSession(s, dir, export.Trained{Net: net})
		if _, missing := os.Stat(dir); !errors.Is(err, s.err) || missing == nil {
			t.Errorf("session %+v: error %v, bundle: %v; want its own error and no bundle", s, err, missing)
		}
	}
}
