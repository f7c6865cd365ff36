package encode

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/forest"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker"
)

func TestABundleAloneExplainsItsAnswers(t *testing.T) {
	m, dir := mixed(400, 0), filepath.Join(t.TempDir(), "model")
	learntest.Run(t, 1, func(s *worker.Session) error {
		opened := must(table.Of(m))
		e := must(Fit(s, opened, Options{Scale: true, Methods: map[string]Method{"id": Target, "sign": OneHot}}))
		return learn.Save(s, dir, opened, e, must(trees.Fit(s, must(e.Apply(s, opened)), trees.Options{Trees: 5, Depth: 3})))
	})
	model := must(bundle.Load(dir, 1))
	f, input, err := forest.FromONNX(model)
	if err != nil {
		t.Fatal(err)
	}
	values := make([]float64, len(m.Target)*(f.Columns+1))
	f.SHAP(answers(model.Until(input), m.Dense), values)
	var sums []float32
	for row := range slices.Chunk(values, f.Columns+1) {
		sums = append(sums, float32(addRecords([]float64{0}, row)[0]))
	}
	near(t, "sums of SHAP values", sums, answers(model, m.Dense), 1e-5)
}
