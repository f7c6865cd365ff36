package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

// A taskGroup is one comparison that -parts can select: the models to fit, the libraries to compare gorun with, and
// the function that measures them.
type taskGroup struct {
	name    string
	measure func(ctx context.Context, b *bench, p taskGroup, t task) error
	peers   []string
	tasks   []task
}

var (
	sklearn = []string{"scikit-learn"}
	// generated lists tasks on synthetic data, one for each kind of model that Spark also supports.
	generated = []task{
		boosted("generated", million, 20), logistic("generated", million, 1e-4), clusters("generated", million), components("generated", million, 10),
	}
	parts = []taskGroup{
		{"trees", beside, []string{"xgboost", "lightgbm"}, []task{
			boosted("fashion", fashionRows, 10), boosted("flights", flightsRows, 100), boosted("generated", million, 100),
		}},
		{"linear", beside, sklearn, []task{logistic("fashion", fashionRows, 1e-2), generated[1]}},
		{"kmeans", beside, sklearn, []task{clusters("fashion", fashionRows), generated[2]}},
		{"pca", beside, sklearn, []task{components("fashion", fashionRows, 50), generated[3]}},
		{"spark", beside, []string{"spark"}, generated},
		{"ranks", oneAndMore, nil, []task{
			boosted("generated", million, 50), logistic("fashion", fashionRows, 1e-1), clusters("fashion", fashionRows), components("fashion", fashionRows, 50),
		}},
		{"read", beside, []string{"pyarrow"}, []task{
			{Kind: "read", Data: "flights", Rows: flightsRows}, {Kind: "read", Data: "generated", Rows: million}, {Kind: "read", Data: "fashion", Rows: fashionRows},
		}},
		{"rows", beside, nil, []task{boosted("generated", million, 20), boosted("generated", 10*million, 20)}},
		{"kill", killed, nil, []task{boosted("generated", million, 100)}},
		{"neighbours", searched, []string{"hnswlib"}, []task{
			{Kind: "neighbours", Data: "fashion", Rows: fashionRows, Links: 16, Effort: 100, Breadths: []int{10, 20, 40, 80, 160}},
		}},
	}
)

func partNames() string {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	return strings.Join(names, ",")
}

// beside runs task t with gorun, and then with each library that p compares it to.
func beside(ctx context.Context, b *bench, p taskGroup, t task) error {
	for _, tool := range append([]string{ours}, p.peers...) {
		m, err := b.learn(ctx, tool, t)
		if err != nil {
			return err
		}
		b.add(row{part: p.name, tool: tool, task: t, measured: m})
	}
	return nil
}

// oneAndMore runs task t with one rank, and then with b.threads ranks (at least two).
func oneAndMore(ctx context.Context, b *bench, p taskGroup, t task) error {
	for _, t.Threads = range []int{1, max(b.threads, 2)} {
		if err := beside(ctx, b, p, t); err != nil {
			return err
		}
	}
	return nil
}

// killed runs gorun once without faults, and once with a rank killed halfway through.
func killed(ctx context.Context, b *bench, p taskGroup, t task) error {
	t.Threads = max(b.threads, 2)
	if b.short {
		t.Trees = 400 // otherwise the job finishes before the kill
	}
	if err := beside(ctx, b, p, t); err != nil {
		return err
	}
	m, pause, err := b.job(ctx, t, t.Trees/2)
	if err == nil {
		b.add(row{part: p.name, tool: ours, task: t, measured: m, pause: pause})
	}
	return err
}

// searched builds each tool's HNSW index and measures its recall and throughput at increasing search breadths (ef).
func searched(ctx context.Context, b *bench, p taskGroup, t task) error {
	truth, err := b.peers.ask("nearest", t)
	if err != nil {
		return err
	}
	for _, tool := range append([]string{ours}, p.peers...) {
		m, err := b.learn(ctx, tool, t)
		if err != nil {
			return err
		}
		for _, s := range m.Searches {
			m.Quality = recall(s.Found, truth.Searches[0].Found)
			b.add(row{part: p.name, tool: tool, task: t, measured: m, breadth: s.Breadth, rate: float64(len(s.Found)/nearest) / s.Seconds})
		}
	}
	return nil
}

// recall returns the fraction of the true nearest neighbors that were found.
func recall(found, truth []int) float64 {
	hits := 0
	for i, one := range found {
		if first := i - i%nearest; slices.Contains(truth[first:first+nearest], one) {
			hits++
		}
	}
	return float64(hits) / float64(len(truth))
}

func (b *bench) learn(ctx context.Context, tool string, t task) (m measured, err error) {
	if tool != ours {
		return b.peers.ask(tool, t)
	}
	m, _, err = b.job(ctx, t, 0)
	return m, err
}

// settings returns a short description of the task's hyperparameters.
func (t task) settings() string {
	switch t.Kind {
	case "read":
		return ""
	case "trees":
		return strconv.Itoa(t.Trees) + " rounds of depth " + strconv.Itoa(t.Depth)
	case "linear":
		return "L2 " + strconv.FormatFloat(t.L2, 'g', -1, 64)
	case "neighbours":
		return "M " + strconv.Itoa(t.Links) + " ef " + strconv.Itoa(t.Effort)
	}
	return "k " + strconv.Itoa(t.K)
}
