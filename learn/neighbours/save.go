package neighbours

import (
	"strconv"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/worker"
)

// Save adds a version to the bundle dir, or makes one. The bundle takes the vectors' columns by their
// names. Rank 0 writes, and a later generation that comes here again adds no second version.
func Save(s *worker.Session, dir string, m *Model) error {
	if s.Rank() != 0 {
		return nil
	}
	v := m.index.Graph.Vectors()
	w := learn.Whole{
		Graph: m.index.ONNX(), Engine: m.index.Engine(), Columns: m.columns, Sparse: m.sparse, Sample: m.sample, Metrics: m.Metrics(),
		Provenance: map[string]string{"data": m.data, "samples": strconv.Itoa(v.Rows()), "metric": string(v.Metric)},
	}
	return w.Save(s, dir)
}
