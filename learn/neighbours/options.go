package neighbours

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/ml/hnsw"
)

// The distance metrics.
const (
	L2     = string(hnsw.L2)     // Euclidean distance
	Cosine = string(hnsw.Cosine) // 1 − cosine similarity; 1 between a zero vector and any other
	Dot    = string(hnsw.Dot)    // −x·y
)

// Options configures how the graph is built and searched. The zero value is valid.
type Options struct {
	Metric string // L2 (the default), Cosine or Dot
	// Links is HNSW's M, the number of links per row in each layer (default 16). The bottom layer has twice as
	// many.
	Links int
	// BuildEffort is HNSW's efConstruction, the size of the candidate list when a row is inserted (default 100).
	BuildEffort int
	// SearchEffort is HNSW's ef, the size of the candidate list for a query (default 50). At least K is used.
	SearchEffort int
	// K is the number of neighbors that a query returns (default 10), limited to the number of rows.
	K int
	// ID names the column that identifies rows in search results. It may be the table's target, and it is not part
	// of the vectors. If ID is empty, results contain zero-based row numbers. If the column holds strings, also set
	// table.Options.Naming to it, or the table drops it.
	ID   string
	Seed uint64 // seeds the insertion order
}

// Check returns an error if the options are invalid.
func (o Options) Check() error {
	o = o.filled()
	if !hnsw.Metric(o.Metric).Known() {
		return fmt.Errorf("unknown metric %q: want l2, cosine or dot", o.Metric)
	}
	for _, n := range []struct {
		name            string
		is, least, most int
	}{
		{"links", o.Links, hnsw.FewestLinks, hnsw.MostLinks},
		{"build effort", o.BuildEffort, 1, nearest.MostEffort},
		{"search effort", o.SearchEffort, 1, nearest.MostEffort},
		{"k", o.K, 1, nearest.MostEffort},
	} {
		if n.is < n.least || n.is > n.most {
			return fmt.Errorf("%s is %d: want %d to %d", n.name, n.is, n.least, n.most)
		}
	}
	return nil
}

// filled returns the options with defaults in place of zero values.
func (o Options) filled() Options {
	o.Metric, o.Links, o.K = cmp.Or(o.Metric, L2), cmp.Or(o.Links, 16), cmp.Or(o.K, 10)
	o.BuildEffort, o.SearchEffort = cmp.Or(o.BuildEffort, 100), cmp.Or(o.SearchEffort, 50)
	return o
}
