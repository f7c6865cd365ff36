package learn

import (
	"fmt"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// Whole is a model that is no chain of scores: its graph has outputs of its own, as a search for
// neighbours has. It takes no missing values.
type Whole struct {
	Graph      *onnx.Model    // with one input, as a Model's
	Engine     serving.Model  // answers as the graph does
	Columns    []table.Column // of the input
	Sparse     bool
	Sample     []float32 // some rows, dense, for the baseline
	Metrics    map[string]float64
	Provenance map[string]string
}

// Save adds a version to the bundle dir as the function Save does, but doesn't communicate.
func (w *Whole) Save(s *worker.Session, dir string) (err error) {
	if s.Rank() != 0 {
		return nil
	}
	m, p := *w.Graph, preprocessing(w.Columns, w.Sparse)
	m.Name, m.Producer, p.Table.Complete = graphName, producer, true
	v := bundle.Version{Model: &m, Preprocessing: p, Metrics: w.Metrics, Provenance: w.Provenance}
	if v.Baseline, err = measure(w.Engine, w.Sample, p); err != nil {
		return fmt.Errorf("saving the model: %w", err)
	}
	unwatchOutputs(v.Baseline) // each row of the sample is its own nearest neighbour
	reportColumns(s, dir, newestColumns(dir), w.Columns, p.Columns)
	return export.Finished(s, dir, v)
}
