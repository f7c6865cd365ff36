package encode

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/gorun-ml/gorun/internal/formats/forest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/worker"
)

func TestSHAPValuesGoBackToTheTablesColumns(t *testing.T) {
	m, dir := mixed(400, 0), filepath.Join(t.TempDir(), "model")
	var prepared []table.Column
	learntest.Run(t, 1, func(s *worker.Session) error {
		opened := must(table.Of(m))
		e := must(Fit(s, opened, Options{Scale: true, Methods: map[string]Method{"id": Target, "sign": OneHot}}))
		applied := must(e.Apply(s, opened))
		prepared = applied.Columns()
		return learn.Save(s, dir, opened, e, must(trees.Fit(s, applied, trees.Options{Trees: 5, Depth: 3})))
	})
	file, model := must(os.ReadFile(filepath.Join(dir, bundle.ModelFile(1)))), must(bundle.Load(dir, 1))
	e := must(engine.Open(file))
	about := explain.Of(e)
	about.File, about.Prepared = func() ([]byte, error) { return file, nil }, must(bundle.Prepared(dir, 1))
	explainer, width := explain.New(about), about.Prepared.Width()
	f, input, err := forest.FromONNX(model)
	if err != nil {
		t.Fatal(err)
	}
	for row := range slices.Chunk(m.Dense[:20*width], width) {
		in := []serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{1, width}, Data: kernels.Of(row).Bytes}}
		x := must(explainer.Explain(t.Context(), e.Run, in, explain.Options{}))
		if want := float64(answers(model, row)[0]); x.Method != explain.TreeSHAP || !approx.Equal(x.Value, want, 1e-4) || !approx.Equal(x.Gap, 0, 1e-9) {
			t.Fatalf("%+v, want treeshap of %v", x, want)
		}
		values := make([]float64, f.Columns+1)
		f.SHAP(answers(model.Until(input), row), values)
		for i, got := range x.Attributions {
			want := 0.0
			for c, column := range prepared {
				if rest, ok := strings.CutPrefix(column.Name, x.Name(i)); ok && strings.IndexFunc(rest, unicode.IsLetter) != 0 {
					want += values[c]
				}
			}
			if !approx.Equal(got, want, 1e-9) {
				t.Fatalf("column %s gets %v, want %v", x.Name(i), got, want)
			}
		}
	}
}
