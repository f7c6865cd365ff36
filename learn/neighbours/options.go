package neighbours

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/internal/hnsw"
	"github.com/gorun-ml/gorun/internal/nearest"
)

// The metrics, with the distances that answers give.
const (
	L2     = string(hnsw.L2)     // Euclid's
	Cosine = string(hnsw.Cosine) // 1 − the cosine; 1 between a vector of zeros and any other
	Dot    = string(hnsw.Dot)    // −x·y
)

// Options say how a graph is built and searched. The zero value works.
type Options struct {
	Metric string // L2 (the default), Cosine or Dot
	// Links is the paper's M: how many a row has in each layer, and twice as many in the lowest; 16.
	Links int
	// BuildEffort is how many candidates the search for a row's links keeps (efConstruction); 100.
	BuildEffort int
	// SearchEffort is how many candidates the search for an answer keeps (ef); 50. K is the least.
	SearchEffort int
	// K is how many neighbours an answer has, or all rows if there are fewer; 10.
	K int
	// ID is a column, or the target, whose values name the rows in answers. It is no part of the
	// vectors. Without it, answers have the rows' numbers, from 0.
	// A column of texts must be the Naming of the table's options, or it is left out.
	ID   string
	Seed uint64 // of the order in which rows are inserted
}

// Check says what is wrong with the options, if anything is.
func (o Options) Check() error {
	o = o.filled()
	if !hnsw.Metric(o.Metric).Known() {
		return fmt.Errorf("there is no metric %q: want l2, cosine or dot", o.Metric)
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

// filled has the defaults in place of zeros.
func (o Options) filled() Options {
	o.Metric, o.Links, o.K = cmp.Or(o.Metric, L2), cmp.Or(o.Links, 16), cmp.Or(o.K, 10)
	o.BuildEffort, o.SearchEffort = cmp.Or(o.BuildEffort, 100), cmp.Or(o.SearchEffort, 50)
	return o
}
