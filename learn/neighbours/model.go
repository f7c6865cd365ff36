package neighbours

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/ml/hnsw"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Model is an HNSW index: a table's vectors and the graph that links them. It is safe for concurrent use.
type Model struct {
	index  nearest.Index
	recall float64

	// Properties of the training table.
	columns []table.Column // the columns that form the vectors
	sparse  bool
	data    string    // the table's ID
	sample  []float32 // sample of the vectors, before preprocessing
}

// Metrics returns "recall", the fraction of the true nearest neighbors that searches return. It is a leave-one-out
// estimate from 100 rows of the table.
func (m *Model) Metrics() map[string]float64 { return map[string]float64{"recall": m.recall} }

// ONNX returns a graph that performs exact search, with the outputs "neighbours" and "distances". The HNSW graph is
// included as an extra tensor. The result shares memory with m.
func (m *Model) ONNX() (*onnx.Model, error) { return m.index.ONNX(), nil }

// A Neighbour is one search result.
type Neighbour struct {
	Row      int // zero-based row number in the table
	Distance float32
}

// A Searcher runs queries against a Model. It does not allocate after warm-up. It is not safe for concurrent use.
type Searcher struct {
	// K and Effort are initialized from Options.K and Options.SearchEffort, and may be changed between searches.
	K, Effort int

	searcher *hnsw.Searcher
	found    []Neighbour
}

// Searcher returns a new Searcher, which uses two bytes per indexed row.
func (m *Model) Searcher() *Searcher {
	return &Searcher{K: m.index.K, Effort: m.index.Effort, searcher: m.index.Graph.Searcher()}
}

// Search returns the K approximate nearest neighbors of query, nearest first. The result is valid until the next
// call.
func (s *Searcher) Search(query []float32) ([]Neighbour, error) {
	found, err := s.searcher.Search(query, s.K, s.Effort)
	if err != nil {
		return nil, fmt.Errorf("query: %w", err)
	}
	s.found = s.found[:0]
	for _, n := range found {
		s.found = append(s.found, Neighbour(n))
	}
	return s.found, nil
}
