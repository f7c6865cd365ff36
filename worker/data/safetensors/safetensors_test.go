package safetensors

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// written is a file with a tensor of each type: [[0 1 2] [3 4 5]].
func written(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.safetensors")
	tensors := []checkpoint.Tensor{
		tensor([]float32{0, 1, 2, 3, 4, 5}), tensor([]float64{0, 1, 2, 3, 4, 5}),
		tensor([]int8{0, 1, 2, 3, 4, 5}), tensor([]int32{0, 1, 2, 3, 4, 5}), tensor([]int64{0, 1, 2, 3, 4, 5}), tensor([]uint8{0, 1, 2, 3, 4, 5}),
		tensor([]kernels.F16{0, 0x3c00, 0x4000, 0x4200, 0x4400, 0x4500}), tensor([]kernels.BF16{0, 0x3f80, 0x4000, 0x4040, 0x4080, 0x40a0}),
		{Name: "none", Shape: []int{0, 3}, Data: kernels.Of([]float32{})},
	}
	if err := checkpoint.WriteModel(path, tensors, map[string]string{"format": "pt"}); err != nil {
		t.Fatal(err)
	}
	return path
}

func tensor[T kernels.Element](x []T) checkpoint.Tensor {
	v := kernels.Of(x)
	return checkpoint.Tensor{Name: v.Type.String(), Shape: []int{2, 3}, Data: v}
}

func TestTensors(t *testing.T) {
	path := written(t)
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if names := f.Names(); len(names) != 9 || !slices.IsSorted(names) {
		t.Errorf("names are %q", names)
	}
	for _, name := range f.Names() {
		if name == "none" {
			continue
		}
		a, err := f.Tensor(name)
		if err != nil {
			t.Error(err)
			continue
		}
		row := make([]float32, 3)
		if err := a.Read(1, row); err != nil || fmt.Sprint(row) != "[3 4 5]" || a.Kind.String() != name || a.Len() != 2 {
			t.Errorf("%s: row 1 of %v %v is %v, want [3 4 5]: %v", name, a.Shape, a.Kind, row, err)
		}
	}
	for name, want := range map[string]string{
		"x":    `has no tensor "x", only ["bfloat16"`,
		"none": `tensor "none": the shape [0 3] has no samples`,
	} {
		if _, err := f.Tensor(name); err == nil || !strings.HasPrefix(err.Error(), "data file "+path+": "+want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestRefuses(t *testing.T) {
	whole, err := os.ReadFile(written(t))
	if err != nil {
		t.Fatal(err)
	}
	for want, file := range map[string][]byte{
		"3 bytes are too few for a safetensors file": whole[:3],
		"a header of ": whole[:20],
		"bytes of tensors, but the header declares": whole[:len(whole)-1],
	} {
		path := filepath.Join(t.TempDir(), "x")
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path); err == nil || !strings.HasPrefix(err.Error(), "data file "+path+": ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func FuzzPlaces(f *testing.F) {
	whole, err := os.ReadFile(written(f))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	f.Add(whole[:100])
	f.Fuzz(func(t *testing.T, file []byte) {
		places, err := checkpoint.Places(file)
		if err != nil {
			return
		}
		covered := 0
		for _, p := range places {
			covered += len(file[p.Begin:p.End])
		}
		if first := len(file) - covered; len(places) > 0 && slices.MinFunc(places, func(a, b checkpoint.Place) int { return a.Begin - b.Begin }).Begin != first {
			t.Errorf("%d of %d bytes are tensors: %v", covered, len(file), places)
		}
	})
}
