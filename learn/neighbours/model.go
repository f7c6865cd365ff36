package neighbours

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/hnsw"
	"github.com/gorun-ml/gorun/internal/nearest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Model is the vectors of a table, and the graph that links them. It is safe for concurrent use.
type Model struct {
	index  nearest.Index
	recall float64

	// Of the table:
	columns []table.Column // of the vectors
	sparse  bool
	data    string    // its ID
	sample  []float32 // some vectors, as they were given
}

// Metrics has "recall": the fraction of the true neighbours that answers have. It is estimated with
// 100 of the table's rows, each searched for as if it weren't there.
func (m *Model) Metrics() map[string]float64 { return map[string]float64{"recall": m.recall} }

// ONNX is the exact search, with the outputs "neighbours" and "distances", and the graph as a further
// tensor. It shares m's memory.
func (m *Model) ONNX() (*onnx.Model, error) { return m.index.ONNX(), nil }

// Neighbour is a row that a search has found.
type Neighbour struct {
	Row      int // its number in the table, from 0
	Distance float32
}

// Searcher answers queries, and allocates nothing once it has warmed up. One goroutine uses it.
type Searcher struct {
	// K and Effort begin as the options' K and SearchEffort, and may change between searches.
	K, Effort int

	searcher *hnsw.Searcher
	found    []Neighbour
}

// Searcher makes a searcher, which takes two bytes a row.
func (m *Model) Searcher() *Searcher {
	return &Searcher{K: m.index.K, Effort: m.index.Effort, searcher: m.index.Graph.Searcher()}
}

// Search finds K rows near a query, the nearest first. The result is valid until the next call.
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
