package neighbours

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testseed"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

func normals(seed uint64, n int) []float32 {
	r, x := rand.New(rand.NewPCG(seed, 1)), make([]float32, n)
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return x
}

func tableOf(t *testing.T, m table.Memory) *table.Table {
	t.Helper()
	made, err := table.Of(m)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

// fitted is the model of a job, on whose ranks it must be the same.
func fitted(t *testing.T, rows *table.Table, o Options, job func(f func(s *worker.Session) error)) (model *Model) {
	t.Helper()
	var mu sync.Mutex
	job(func(s *worker.Session) error {
		m, err := Fit(s, rows, o)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if model != nil && !same(m, model) {
			t.Errorf("rank %d of %d has another model", s.Rank(), s.Size())
		}
		model = m
		return nil
	})
	return model
}

func on(t *testing.T, ranks int) func(f func(s *worker.Session) error) {
	return func(f func(s *worker.Session) error) { learntest.Run(t, ranks, f) }
}

func same(a, b *Model) bool {
	x, err := a.index.ONNX().Marshal()
	y, _ := b.index.ONNX().Marshal()
	return err == nil && bytes.Equal(x, y) && a.recall == b.recall
}

func TestTheSameOnAnyRanks(t *testing.T) {
	seed := testseed.Draw(t)
	numbers := normals(seed, 2200*5)
	copy(numbers[2000*5:], numbers) // copies
	rows := tableOf(t, table.Memory{Columns: make([]table.Column, 5), Dense: numbers})
	o := Options{Metric: []string{L2, Cosine, Dot}[seed%3], Links: 4, BuildEffort: 20, SearchEffort: 10, Seed: seed}
	want := fitted(t, rows, o, on(t, 1))
	for _, ranks := range []int{2, 5} {
		if !same(fitted(t, rows, o, on(t, ranks)), want) {
			t.Errorf("seed %d: %d ranks build another graph than one", seed, ranks)
		}
	}
	if !same(fitted(t, rows, o, func(f func(s *worker.Session) error) { learntest.Disturbed(t, seed, f) }), want) {
		t.Errorf("seed %d: kills and resizes change the graph", seed)
	}
}

func TestAnswersAreTheNearestRows(t *testing.T) {
	const width = 8
	numbers := normals(1, 1500*width)
	m := fitted(t, tableOf(t, table.Memory{Columns: make([]table.Column, width), Dense: numbers}), Options{}, on(t, 2))
	s, hits := m.Searcher(), 0
	for query := range slices.Chunk(normals(2, 50*width), width) {
		distances := make([]float64, 1500)
		for i, v := range numbers {
			distances[i/width] = math.Hypot(distances[i/width], float64(v-query[i%width]))
		}
		found, err := s.Search(query)
		if err != nil || len(found) != 10 {
			t.Fatalf("found %v (%v), want 10 rows", found, err)
		}
		tenth := slices.Sorted(slices.Values(distances))[9]
		for _, n := range found {
			if !approx.Equal(float64(n.Distance), distances[n.Row], 1e-5) {
				t.Fatalf("row %d is %g away, want %g", n.Row, n.Distance, distances[n.Row])
			}
			if distances[n.Row] <= tenth {
				hits++
			}
		}
	}
	if estimate := m.Metrics()["recall"]; hits < 495 || estimate < 0.99 || estimate > 1 {
		t.Errorf("%d of 500 neighbours are found, and recall is estimated at %g: want 99 %%", hits, estimate)
	}
	if n := testing.AllocsPerRun(10, func() { _, _ = s.Search(numbers[:width]) }); n != 0 {
		t.Errorf("%g allocations a search", n)
	}
	if _, err := s.Search(numbers[:3]); fmt.Sprint(err) != "query: it has 3 numbers, want 8" {
		t.Errorf("a short query: %v", err)
	}
}

func TestFewRows(t *testing.T) {
	two := make([]table.Column, 2)
	for name, c := range map[string]struct {
		table.Memory
		want []Neighbour
	}{
		"one":    {table.Memory{Columns: two, Dense: []float32{0, 3}}, []Neighbour{{0, 1}}},
		"zeros":  {table.Memory{Columns: two, Dense: make([]float32, 6)}, []Neighbour{{0, 1}, {1, 1}, {2, 1}}},
		"sparse": {table.Memory{Columns: two, Starts: []int32{0, 1, 1, 2}, Index: []int32{0, 0}, Values: []float32{-2, 4}}, []Neighbour{{2, 0}, {1, 1}, {0, 2}}},
	} {
		m := fitted(t, tableOf(t, c.Memory), Options{Metric: Cosine}, on(t, 3))
		if got, err := m.Searcher().Search([]float32{7, 0}); !slices.Equal(got, c.want) || m.recall != 1 {
			t.Errorf("%s: found %v (%v) with a recall of %g, want %v", name, got, err, m.recall, c.want)
		}
	}
}

func TestBadInput(t *testing.T) {
	nan := float32(math.NaN())
	of := func(categories []string, cells ...float32) table.Memory {
		return table.Memory{Columns: []table.Column{{Name: "a", Categories: categories}, {Name: "b"}}, Dense: cells}
	}
	fine := of(nil, 1, 2, 3, 4)
	for want, c := range map[string]struct {
		table.Memory
		Options
	}{
		`unknown metric "L1"`:                {fine, Options{Metric: "L1"}},
		"links is 1: want 2 to 256":          {fine, Options{Links: 1}},
		"k is -1":                            {fine, Options{K: -1}},
		"build effort is 10001":              {fine, Options{BuildEffort: 10001}},
		`no column "c"`:                      {fine, Options{ID: "c"}},
		"no column but the ids":              {table.Memory{Columns: fine.Columns[:1], Dense: fine.Dense}, Options{ID: "a"}},
		`column "a" has categories`:          {of([]string{"x"}, 0, 1), Options{}},
		`row 2 has no value in column "b"`:   {of(nil, 1, 2, 3, nan), Options{}},
		"row 1: its numbers must be finite":  {of(nil, 1e30, 2), Options{}},
		`row 2 has no id in column "a"`:      {of(nil, 1, 2, nan, 4), Options{ID: "a"}},
		`row 1, column "a": ids that are re`: {of(nil, 1<<24, 2), Options{ID: "a"}},
		"make a model of 3.7 GiB":            {table.Memory{Columns: make([]table.Column, 10_000), Starts: make([]int32, 99_001)}, Options{}},
	} {
		rows := tableOf(t, c.Memory)
		err := learntest.Try(t, 2, func(s *worker.Session) error {
			_, err := Fit(s, rows, c.Options)
			return err
		})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
