// Package neighbours builds an approximate nearest-neighbor index over the rows of a table, using a hierarchical
// navigable small world graph (HNSW; Malkov and Yashunin, 2018). Start with [Fit].
//
// Every rank holds all vectors and the whole graph. Each step inserts a batch of rows, and the ranks divide its
// searches and pruning as ParlayANN's threads do (Manohar et al., 2024). The graph is bit-identical on any number
// of ranks.
package neighbours

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/ml/hnsw"
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Fit builds an index over the rows of t, whose columns must be numeric and have no missing values. It is
// collective.
func Fit(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	if err := o.Check(); err != nil {
		return nil, worker.BadInput(err)
	}
	o = o.filled()
	l, err := newLayout(t, o)
	if err != nil {
		return nil, worker.BadInput(err)
	}
	name := fmt.Sprintf("neighbours-%s-%d-%d-%d-%d-%s", o.Metric, o.Links, o.BuildEffort, o.Seed, l.idAt, t.ID())
	kept, err := s.Kept(name)
	if err != nil {
		return nil, err
	}
	index := int64(t.Rows()) * int64(4*len(l.columns)+8*o.Links+50)
	_, err = memory.Check(s, memory.Need{
		What: fmt.Sprintf("an index of %d rows", t.Rows()), Bytes: index, Later: 2 * index, // saving copies it
		Advice: "use fewer --links, fewer columns, or fewer ranks per host (-np)",
	})
	if err != nil {
		return nil, err
	}
	numbers, ids, err := l.gather(s, t)
	if err != nil {
		return nil, err
	}
	m := &Model{index: nearest.Index{K: min(o.K, t.Rows()), Effort: o.SearchEffort}, columns: l.columns, sparse: t.Sparse(), data: t.ID()}
	v := hnsw.Vectors{Metric: hnsw.Metric(o.Metric), Width: len(l.columns), Numbers: numbers}
	m.sample = sample(&v)
	if err = l.prepare(&v); err == nil {
		err = l.name(&m.index, ids)
	}
	if err == nil && kept != nil {
		m.index.Graph, err = hnsw.Read(kept, v)
	} else if err == nil {
		m.index.Graph = hnsw.New(v, o.Links, o.Seed)
	}
	if err != nil {
		return nil, worker.BadInput(err)
	}
	lost := func() error { return s.AllSum() } // an empty sum does not block, but fails once the generation has ended
	share := hnsw.Share{Rank: s.Rank(), Size: s.Size(), Threads: parallel.Threads(), Err: lost}
	if err := build(s, name, m.index.Graph, m.index.Graph.Builder(o.BuildEffort, share)); err != nil {
		return nil, err
	}
	if m.recall, err = recall(s, &m.index, share); err != nil {
		return nil, err
	}
	return m, nil
}

// build inserts the remaining rows into the HNSW graph g. Each batch of rows is one training step. The graph's
// memory itself serves as the session's checkpointed state, under the key name.
func build(s *worker.Session, name string, g *hnsw.Graph, b *hnsw.Builder) error {
	for g.Inserted() < g.Nodes() {
		links, err := b.Search()
		if err != nil {
			return err
		}
		if err := s.AllSum(kernels.Of(links)); err != nil {
			return err
		}
		pruned, err := b.Prune()
		if err != nil {
			return err
		}
		if err := s.Sum([]kernels.Vector{kernels.Of(pruned)}, func() worker.Progress {
			rows := b.Commit()
			s.Keep(name, g.Bytes())
			return worker.Progress{What: "rows", Done: g.Inserted(), Of: g.Nodes(), NoLoss: true, Samples: rows}
		}); err != nil {
			return err
		}
	}
	return nil
}

// recall estimates the fraction of the true nearest neighbors that searches return. It is collective.
func recall(s *worker.Session, x *nearest.Index, share hnsw.Share) (float64, error) {
	found, all, err := x.Graph.Recall(x.K, x.Effort, share)
	if err != nil {
		return 0, err
	}
	counts := []int64{int64(found), int64(all)}
	if err := s.AllSum(kernels.Of(counts)); err != nil || counts[1] == 0 {
		return 1, err // all rows are equal
	}
	return float64(counts[0]) / float64(counts[1]), nil
}
