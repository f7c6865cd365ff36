package learncmd

import (
	"slices"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/learn/neighbours"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// neighboursLearner implements gorun learn neighbours.
type neighboursLearner struct {
	neighbours.Options
	table *table.Options
}

func (o *neighboursLearner) flags(f *pflag.FlagSet, t *table.Options) {
	o.table = t
	f.IntVarP(&o.K, "k", "k", 10, "return `N` neighbors per query")
	f.StringVar(&o.Metric, "metric", neighbours.L2, "distance `NAME`: l2, cosine or dot")
	f.StringVar(&o.ID, "id", "", "`COLUMN` that identifies rows in results")
	f.IntVar(&o.Links, "links", 16, "`N` graph links per row, HNSW's M")
	f.IntVar(&o.BuildEffort, "build-effort", 100, "consider `N` candidates per inserted row,\nHNSW's efConstruction")
	f.IntVar(&o.SearchEffort, "search-effort", 50, "`N` candidates per query, HNSW's ef")
}

func (o *neighboursLearner) check(bool) (table.Task, error) {
	t := o.table
	t.Naming = o.ID
	if o.ID != "" && len(t.Columns) > 0 && !slices.Contains(t.Columns, o.ID) {
		t.Columns = append(t.Columns, o.ID)
	}
	return table.NoTarget, o.Check()
}

func (o *neighboursLearner) fit(s *worker.Session, in *fitState) error {
	o.Seed = in.seed
	m, err := neighbours.Fit(s, in.train, o.Options)
	if err != nil {
		return err
	}
	in.result.Metrics = m.Metrics()
	return neighbours.Save(s, in.result.Bundle, m)
}
