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

// A Whole is a complete model, such as a nearest-neighbor index, whose ONNX graph is saved as it is. Unlike a
// [Model], its graph computes the final outputs rather than raw scores for a [Link]. It does not accept missing
// values.
type Whole struct {
	Graph      *onnx.Model    // has a single input, like the graph of a Model
	Engine     serving.Model  // computes the same outputs as Graph
	Columns    []table.Column // input columns
	Sparse     bool
	Sample     []float32 // dense sample rows for the drift baseline
	Metrics    map[string]float64
	Provenance map[string]string
}

// Save adds w as a new version to the bundle dir, like the function [Save]. It is not collective: rank 0 writes,
// and other ranks return immediately.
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
	unwatchOutputs(v.Baseline) // each sample row is its own nearest neighbor
	reportColumns(s, dir, newestColumns(dir), w.Columns, p.Columns)
	return export.Finished(s, dir, v)
}
