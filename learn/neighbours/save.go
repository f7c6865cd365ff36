package neighbours

import (
	"strconv"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/worker"
)

// Save adds m as a new version to the bundle in dir, creating the bundle if necessary. Requests to the saved model
// may give the vector's columns by name. Only rank 0 writes. If the job calls Save again after a failure or resize,
// no second version is added.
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
