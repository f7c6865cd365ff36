package imported

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// exported is a tiny model of scripts/fixtures/onnxgradients.py, and what torch has computed of a batch.
func exported(f folder) (*File, map[string][]float32) {
	torch := make(map[string][]float32)
	for _, t := range must(onnx.Parse(f["torch.onnx"])).Tensors {
		torch[t.Name] = numbers(t)
	}
	return must(Options{}.of(must(onnx.Parse(f["model.onnx"])))), torch
}

const (
	tiny     = "testdata/gradients.tar.zst"
	tinyRows = 3
)

// The parameters are exactly torch's, under its names, and so are their gradients.
func TestGradientsAreTorchs(t *testing.T) {
	all := folders(t, tiny)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Run(name, func(t *testing.T) {
			f, torch := exported(all[name])
			m, err := fed(whole(f), tinyRows, torch["input"], torch["target"])
			if err != nil {
				t.Fatal(err)
			}
			if d := approx.MaxRelDiff(outputs(m), torch["output"], 1); !(d <= 1e-5) {
				t.Errorf("the outputs are off by %g", d)
			}
			got, worst := gradients(m), 0.
			for name, grad := range got {
				d := approx.MaxRelDiff(grad, torch[name], 1)
				worst = max(worst, d)
				if !(d <= 1e-5) {
					t.Errorf("the gradient of %s is off by %g", name, d)
				}
			}
			for name := range torch {
				if strings.Contains(name, ".") && got[name] == nil {
					t.Errorf("%s is not trained", name)
				}
			}
			t.Logf("%d gradients, off by at most %.1g", len(got), worst)
			// Fewer rows are another translation, which has to describe the same parameters.
			if err := m.Compile(1); err != nil {
				t.Error(err)
			}
		})
	}
}

// A file for one row is widened where that is proved to be the same, since row after row is slow.
func TestFilesForOneRowTakeBatchesWhereTheyCan(t *testing.T) {
	all := folders(t, tiny)
	for name, single := range map[string]bool{"view-single": false, "vit-single": true} {
		f, _ := exported(all[name])
		if p := must(f.plan("y")); p.single != single {
			t.Errorf("%s takes one row at a time: %v", name, p.single)
		}
	}
}
