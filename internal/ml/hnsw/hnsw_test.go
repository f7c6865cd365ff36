package hnsw

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testseed"
	"github.com/gorun-ml/gorun/kernels"
)

var alone = Share{Size: 1, Err: func() error { return nil }}

// clusters are rows around ten centres. Those of one centre follow each other, as in a sorted file.
func clusters(seed uint64, rows, width int) []float32 {
	r, x := rand.New(rand.NewPCG(seed, 1)), make([]float32, rows*width)
	for i := range x {
		centre := mix(uint64(i/width*10/rows), int32(i%width)) % 5
		x[i] = float32(centre) - 2 + float32(r.NormFloat64())
	}
	return x
}

func prepared(t testing.TB, m Metric, width int, numbers []float32) Vectors {
	v := Vectors{m, width, slices.Clone(numbers)}
	for row := range v.Rows() {
		if err := m.Prepare(v.Row(row)); err != nil {
			t.Fatal(err)
		}
	}
	return v
}

// step inserts a batch as ranks do, with a builder for each.
func step(t testing.TB, builders ...*Builder) {
	for _, phase := range []func(*Builder) ([]int32, error){(*Builder).Search, (*Builder).Prune} {
		var parts [][]int32
		for _, b := range builders {
			part, err := phase(b)
			if err != nil {
				t.Fatal(err)
			}
			parts = append(parts, part)
		}
		for _, part := range parts[1:] {
			for i, n := range part {
				parts[0][i] += n
			}
		}
		for _, part := range parts[1:] {
			copy(part, parts[0])
		}
	}
	for _, b := range builders {
		b.Commit()
	}
}

func finish(t testing.TB, g *Graph, effort int) *Graph {
	for b := g.Builder(effort, alone); g.Inserted() < g.Nodes(); {
		step(t, b)
	}
	return g
}

// exact is all rows by their distance from x, in double precision.
func exact(m Metric, numbers, x []float32) (all []Neighbour) {
	for row := range slices.Chunk(numbers, len(x)) {
		var dot, gap, xx, yy float64
		for i, v := range row {
			a, b := float64(x[i]), float64(v)
			dot, gap, xx, yy = dot+a*b, gap+(a-b)*(a-b), xx+a*a, yy+b*b
		}
		d := -dot
		switch m {
		case L2:
			d = math.Sqrt(gap)
		case Cosine:
			d = 1 - dot/max(math.Sqrt(xx*yy), 1e-300)
		}
		all = append(all, Neighbour{len(all), float32(d)})
	}
	return all
}

// recall checks the answers to queries, and returns the fraction of them that is among the nearest k.
func recall(t *testing.T, g *Graph, numbers, queries []float32, k, effort int) float64 {
	t.Helper()
	s, hits, asked := g.Searcher(), 0, 0
	for x := range slices.Chunk(queries, g.vectors.Width) {
		all := exact(g.vectors.Metric, numbers, x)
		found, err := s.Search(x, k, effort)
		if err != nil || len(found) != min(k, len(all)) {
			t.Fatalf("%d neighbours among %d rows (%v), want %d", len(found), len(all), err, k)
		}
		nearer := func(a, b Neighbour) int { return cmp.Compare(a.Distance, b.Distance) }
		bound, seen := slices.SortedFunc(slices.Values(all), nearer)[len(found)-1].Distance, map[int]bool{}
		for _, n := range found {
			want := all[n.Row].Distance
			if seen[n.Row] || !approx.Equal(n.Distance, want, 1e-4) || !slices.IsSortedFunc(found, nearer) {
				t.Fatalf("%v: want each row once, in order, and row %d at %g", found, n.Row, want)
			}
			seen[n.Row] = true
			if want <= bound {
				hits++
			}
		}
		asked += len(found)
	}
	return float64(hits) / float64(asked)
}

func TestRecall(t *testing.T) {
	numbers, queries := clusters(1, 2000, 12), clusters(2, 50, 12)
	// Dot is no true metric: hnswlib finds 0.958 of these.
	for m, want := range map[Metric]float64{L2: 0.98, Cosine: 0.98, Dot: 0.94} {
		g := finish(t, New(prepared(t, m, 12, numbers), 8, 0), 60)
		if got := recall(t, g, numbers, queries, 10, 50); got < want {
			t.Errorf("%s: recall %.3f, want %g", m, got, want)
		}
	}
}

func TestRecallIsEstimated(t *testing.T) {
	numbers := clusters(1, 1500, 12)
	g := finish(t, New(prepared(t, L2, 12, numbers), 4, 0), 20)
	want := recall(t, g, numbers, clusters(2, 100, 12), 10, 10)
	found, nearest, err := g.Recall(10, 10, alone)
	if got := float64(found) / float64(nearest); err != nil || want > 0.9 || !approx.Equal(got, want, 0.07) {
		t.Errorf("a poor graph's recall is estimated at %.3f (%v), and is %.3f", got, err, want)
	}
}

func TestCopiesAndZeros(t *testing.T) {
	some := clusters(1, 200, 6)
	numbers := slices.Concat(make([]float32, 300*6), some, slices.Repeat(some[:3*6], 100))
	for _, m := range []Metric{L2, Cosine, Dot} {
		g := finish(t, New(prepared(t, m, 6, numbers), 8, 0), 60)
		if g.Nodes() != 201 {
			t.Errorf("%s: %d nodes, want 201", m, g.Nodes())
		}
		if got := recall(t, g, numbers, slices.Concat(make([]float32, 6), some[:30], clusters(2, 20, 6)), 20, 50); got < 0.98 {
			t.Errorf("%s: recall %.3f, want 0.98", m, got)
		}
	}
}

func TestAllRowsAreFoundIfAskedFor(t *testing.T) {
	for _, rows := range []int{1, 2, 3, 17, 200} {
		numbers := clusters(1, rows, 5)
		g := finish(t, New(prepared(t, Dot, 5, numbers), 2, 0), 2) // which cuts many nodes off
		if got := recall(t, g, numbers, clusters(2, 3, 5), 500, 1); got != 1 {
			t.Errorf("%d rows: recall %g", rows, got)
		}
		if _, _, err := g.Recall(500, 1, alone); err != nil {
			t.Error(err)
		}
	}
}

// TestAnyDivisionGivesOneGraph has other ranks and threads go on from the stored graph after each batch.
func TestAnyDivisionGivesOneGraph(t *testing.T) {
	v := prepared(t, L2, 4, clusters(1, 500, 4))
	want, data := finish(t, New(v, 3, 7), 20), New(v, 3, 7).Bytes()
	random := rand.New(testseed.Source(t))
	for done := false; !done; {
		builders := make([]*Builder, 1+random.IntN(5))
		for rank := range builders {
			g, err := Read(data, v)
			if err != nil {
				t.Fatal(err)
			}
			builders[rank] = g.Builder(20, Share{rank, len(builders), random.IntN(4), alone.Err})
		}
		step(t, builders...)
		g := builders[random.IntN(len(builders))].graph
		data, done = g.Bytes(), g.Inserted() == g.Nodes()
	}
	if !bytes.Equal(data, want.Bytes()) {
		t.Error("the graph differs from that of one rank")
	}
	if bytes.Equal(data, finish(t, New(v, 3, 8), 20).Bytes()) {
		t.Error("another seed gives the same graph")
	}
}

func TestAnErrorEndsABatch(t *testing.T) {
	g, lost := New(prepared(t, L2, 4, clusters(1, 9, 4)), 3, 0), errors.New("lost")
	b := g.Builder(5, Share{Size: 1, Err: func() error { return lost }})
	step(t, b) // the first row has nothing to search
	if _, err := b.Search(); err != lost {
		t.Errorf("got %v, want %v", err, lost)
	}
}

func TestSearchesAllocateNothingAndLast(t *testing.T) {
	s := finish(t, New(prepared(t, Cosine, 4, clusters(1, 200, 4)), 4, 0), 20).Searcher()
	x := []float32{1, 2, 3, 4}
	want, _ := s.Search(x, 5, 20)
	want = slices.Clone(want)
	s.walks = math.MaxUint16 - 3 // it wraps around to the marks of the first search
	if n := testing.AllocsPerRun(10, func() {
		if got, _ := s.Search(x, 5, 20); !slices.Equal(got, want) {
			t.Errorf("got %v, then %v", want, got)
		}
	}); n != 0 {
		t.Errorf("%g allocations a search", n)
	}
}

func TestExtremeVectors(t *testing.T) {
	for _, v := range []float64{math.NaN(), math.Inf(-1), 2e18} {
		if L2.Prepare([]float32{1, float32(v)}) == nil {
			t.Errorf("%g is taken", v)
		}
	}
	x := []float32{3e-30, 4e-30}
	if err := Cosine.Prepare(x); err != nil || !approx.Equal(float64(x[0]), 0.6, 1e-6) {
		t.Errorf("a tiny vector becomes %v (%v), want [0.6 0.8]", x, err)
	}
}

// small is a graph with copies and several layers.
func small(t testing.TB) (*Graph, Vectors) {
	v := prepared(t, L2, 2, slices.Concat(clusters(1, 9, 2), make([]float32, 6)))
	return finish(t, New(v, 2, 0), 5), v
}

// use finishes and searches whatever Read takes.
func use(t *testing.T, data []byte, v Vectors) error {
	g, err := Read(data, v)
	if err != nil {
		return err
	}
	found, err := finish(t, g, 5).Searcher().Search([]float32{1, 1}, 99, 1)
	rows := map[int]bool{}
	for _, n := range found {
		rows[n.Row] = true
	}
	if err != nil || len(found) != v.Rows() || len(rows) != v.Rows() {
		t.Fatalf("found %v (%v), want each of %d rows once", found, err, v.Rows())
	}
	return nil
}

func TestDamagedGraphs(t *testing.T) {
	g, v := small(t)
	for at := range g.words {
		for _, word := range []int32{math.MinInt32, -1, 0, 1, 3, 10, 11, 12, math.MaxInt32} {
			words := slices.Clone(g.words)
			words[at] = word
			err := use(t, kernels.Of(words).Bytes, v)
			if at == formatAt && word != format && (err == nil || !strings.Contains(err.Error(), "newer gorun")) {
				t.Errorf("format %d: %v", word, err)
			}
		}
	}
	for n := range g.Bytes() {
		if use(t, g.Bytes()[:n], v) == nil {
			t.Errorf("the first %d bytes are taken for a graph", n)
		}
	}
}

func FuzzRead(f *testing.F) {
	g, v := small(f)
	f.Add(g.Bytes())
	f.Add(New(v, 3, 0).Bytes())
	f.Fuzz(func(t *testing.T, data []byte) { _ = use(t, data, v) })
}
