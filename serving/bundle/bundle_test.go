package bundle

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// doubled answers with its input twice as large.
func doubled() Version {
	return Version{
		Model: &onnx.Model{
			Name: "m", Producer: "gorun",
			Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
			Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
			Nodes:   []onnx.Node{{Op: "Add", Name: "add", In: []string{"x", "x"}, Out: []string{"y"}}},
		},
		Weights:    []checkpoint.Tensor{{Name: "w", Shape: []int{1}, Data: kernels.Of([]float32{1})}},
		Metrics:    map[string]float64{"accuracy": 0.5},
		Provenance: map[string]string{"job": "7f3a"},
	}
}

func written(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "digits")
	if n, err := Write(dir, doubled()); err != nil || n != 1 {
		t.Fatalf("version %d, %v", n, err)
	}
	return dir
}

func TestTheSameModelGivesTheSameBytes(t *testing.T) {
	a, b := written(t), written(t)
	for _, dir := range []string{a, b} {
		if n, err := Write(dir, doubled()); err != nil || n != 2 {
			t.Fatalf("version %d, %v", n, err)
		}
		if err := Verify(dir); err != nil {
			t.Error(err)
		}
	}
	one, err := os.ReadFile(filepath.Join(a, sums))
	if err != nil {
		t.Fatal(err)
	}
	two, err := os.ReadFile(filepath.Join(b, sums))
	if err != nil || !bytes.Equal(one, two) {
		t.Errorf("%v\n%s\n%s", err, one, two)
	}
	if check, err := exec.LookPath("sha256sum"); err == nil {
		cmd := exec.Command(check, "--strict", "-c", sums)
		cmd.Dir = a
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("sha256sum: %s", out)
		}
	}
	m, err := Load(a, 2)
	if err != nil || len(m.Nodes) != 1 {
		t.Errorf("%+v, %v", m, err)
	}
}

// ONNX has models say of an output no more than its name.
func TestAnOutputMayHaveNoShape(t *testing.T) {
	v := doubled()
	v.Model.Outputs[0].Shape = nil
	if _, err := Write(filepath.Join(t.TempDir(), "digits"), v); err != nil {
		t.Error(err)
	}
}

func TestWhatIsNotTheBundleThatWasWrittenIsNamed(t *testing.T) {
	for want, breakIt := range map[string]func(dir string) error{
		"1/model.onnx does not match its checksum": func(dir string) error {
			path := filepath.Join(dir, "1", "model.onnx")
			data, err := os.ReadFile(path)
			data[len(data)/2] ^= 1
			return errors.Join(err, os.WriteFile(path, data, 0o644))
		},
		"1/MLmodel is missing":              func(dir string) error { return os.Remove(filepath.Join(dir, "1", "MLmodel")) },
		"1/new is not listed":               func(dir string) error { return os.WriteFile(filepath.Join(dir, "1", "new"), nil, 0o644) },
		"1/.new is not listed":              func(dir string) error { return os.WriteFile(filepath.Join(dir, "1", ".new"), nil, 0o644) },
		"1/README.md is not a regular file": func(dir string) error { return os.Symlink("/etc/passwd", filepath.Join(dir, "1", "README.md")) },
		`has the invalid line "` + strings.Repeat("0", 64) + `  ../x"`: func(dir string) error {
			return os.WriteFile(filepath.Join(dir, sums), []byte(strings.Repeat("0", 64)+"  ../x\n"), 0o644)
		},
	} {
		dir := written(t)
		if err := breakIt(dir); err != nil {
			t.Fatal(err)
		}
		if err := Verify(dir); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestWhereNoBundleCanBe(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "thesis.txt"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	named := filepath.Join(dir, "x")
	if err := os.Mkdir(named, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(named, "thesis.txt"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Write(named, doubled()); err == nil || !strings.Contains(err.Error(), "other files") {
		t.Errorf("into a folder with other files: %v", err)
	}
	if _, err := Write(filepath.Join(dir, "1"), doubled()); err == nil || !strings.Contains(err.Error(), "and not be a number") {
		t.Errorf("with a name that is none: %v", err)
	}
	if err := Verify(named); err == nil || !strings.Contains(err.Error(), "holds no bundle") {
		t.Errorf("what is no bundle: %v", err)
	}
}

func TestAFolderMayBeALink(t *testing.T) {
	dir := written(t)
	current := filepath.Join(t.TempDir(), "current")
	if err := os.Symlink(dir, current); err != nil {
		t.Fatal(err)
	}
	if err := Verify(current); err != nil {
		t.Error(err)
	}
	if d, err := Describe(current, 1); err != nil || d.Model != "current" {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestAnUnknownSchemeIsNoFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, address := range []string{"hdfs://bucket/digits", "s3:/bucket/digits", "https://host/digits"} {
		if n, err := Write(address, doubled()); err == nil || !strings.Contains(err.Error(), address) {
			t.Errorf("%s: version %d, %v", address, n, err)
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("%v was written, %v", left, err)
	}
}

// TestTheExampleForMLflow has an array by the name of each input, of one row where rows are open.
func TestTheExampleForMLflow(t *testing.T) {
	rows, size := onnx.Dim{Name: "rows"}, onnx.Dim{Size: 2}
	text, err := json.Marshal(example(&onnx.Model{Inputs: []onnx.Value{
		{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{rows, size}},
		{Name: "words", Type: onnx.String, Shape: []onnx.Dim{rows, {Name: "length"}}},
		{Name: "pair", Type: onnx.Int64, Shape: []onnx.Dim{size}},
	}}))
	if want := `{"pair":[0,0],"words":[[""]],"x":[[0,0]]}`; err != nil || string(text) != want {
		t.Errorf("%s, %v, want %s", text, err, want)
	}
}
