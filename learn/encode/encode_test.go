package encode

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

var nan = float32(math.NaN())

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func names(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf("c%05d", i))
	}
	return all
}

// mixed has weights, missing values and many zeros. Its target follows from "signal" and "kind".
// It is of numbers where classes is 0.
func mixed(rows, classes int) table.Memory {
	r := rand.New(rand.NewPCG(uint64(rows), 1))
	m := table.Memory{Classes: names(classes), Columns: []table.Column{
		{Name: "noise"},
		{Name: "kind", Categories: names(4)},
		{Name: "signal"},
		{Name: "constant"},
		{Name: "id", Categories: names(rows / 4)},
		{Name: "sign", Categories: names(2)},
	}}
	for range rows {
		kind, signal := r.IntN(4), max(r.NormFloat64(), 0)
		row := []float32{1e6 * r.Float32(), float32(kind), float32(signal), 0.1, float32(r.IntN(rows / 4)), float32(r.IntN(2))}
		if r.IntN(4) == 0 {
			row[r.IntN(len(row))] = nan
		}
		y := 2*signal + float64(kind%2) + r.Float64()
		if classes > 0 {
			y = min(math.Floor(y/1.5), float64(classes-1))
		}
		m.Dense, m.Target, m.Weight = append(m.Dense, row...), append(m.Target, float32(y)), append(m.Weight, 0.5+r.Float32())
	}
	return m
}

func sparse(m table.Memory) table.Memory {
	m.Starts = []int32{0}
	for row := range slices.Chunk(m.Dense, len(m.Columns)) {
		for c, x := range row {
			if x != 0 {
				m.Index, m.Values = append(m.Index, int32(c)), append(m.Values, x)
			}
		}
		m.Starts = append(m.Starts, int32(len(m.Index)))
	}
	m.Dense = nil
	return m
}

// result is an encoder and a table that it has made, with all cells.
type result struct {
	*Encoder
	table *table.Table
	cells []float32
}

// fitAndApply writes this rank's rows into r.
func (r *result) fitAndApply(s *worker.Session, mu *sync.Mutex, train, asked table.Memory, o Options) error {
	e, err := Fit(s, must(table.Of(train)), o)
	if err != nil {
		return err
	}
	t, err := e.Apply(s, must(table.Of(asked)))
	if err != nil {
		return err
	}
	blocks, err := t.Share(s)
	mu.Lock()
	defer mu.Unlock()
	if r.cells == nil {
		r.cells = make([]float32, t.Rows()*e.width)
	}
	r.Encoder, r.table = e, t
	for _, b := range blocks {
		copy(r.cells[b.First*e.width:], b.Dense)
		for i := range len(b.Starts) - 1 {
			for k := b.Starts[i]; k < b.Starts[i+1]; k++ {
				r.cells[(b.First+i)*e.width+int(b.Index[k])] = b.Values[k]
			}
		}
	}
	return err
}

func encoded(t *testing.T, train, asked table.Memory, o Options) (r result) {
	t.Helper()
	learntest.Run(t, 1, func(s *worker.Session) error { return r.fitAndApply(s, new(sync.Mutex), train, asked, o) })
	for i, x := range r.cells {
		if c := r.table.Columns()[i%r.width]; x < c.Min || x > c.Max || x != x && c.Missing == 0 {
			t.Fatalf("row %d has %v in the column %+v", i/r.width, x, c)
		}
	}
	return r
}

func (r result) names() string {
	var all []string
	for _, c := range r.table.Columns() {
		all = append(all, c.Name)
	}
	return strings.Join(all, ", ")
}

func near[T float32 | float64](t *testing.T, what string, got, want []T, within float64) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s: %d numbers, want %d", what, len(got), len(want))
	}
	for i, x := range got {
		if w := want[i]; !(approx.Equal(x, w, within) || x != x && w != w) {
			t.Fatalf("%s[%d] = %v, want %v", what, i, x, w)
		}
	}
}

func TestNumbers(t *testing.T) {
	// The first two columns are 2¹⁰⁰ apart, and the second is far from 0.
	const tiny, huge, far = 0x1p-50, 0x1p50, 0x1p70
	m := table.Memory{Columns: make([]table.Column, 4), Weight: []float32{4, 1, 7}, Dense: []float32{
		-tiny, far - huge, 0.1, nan,
		4 * tiny, far + 4*huge, 0.1, nan,
		nan, nan, 0.1, nan,
	}}
	near(t, "nothing", encoded(t, m, m, Options{}).cells, m.Dense, 0)
	near(t, "imputed", encoded(t, m, m, Options{Impute: true}).cells[8:], []float32{0, far, 0.1, 0}, 1e-30)
	near(t, "scaled", encoded(t, m, m, Options{Scale: true}).cells, []float32{-0.5, -0.5, 0, nan, 2, 2, 0, nan, nan, nan, 0, nan}, 1e-6)
	near(t, "both", encoded(t, m, m, Numeric()).cells, []float32{-0.5, -0.5, 0, 0, 2, 2, 0, 0, 0, 0, 0, 0}, 1e-6)
}

func TestSparseRowsStaySparse(t *testing.T) {
	m := sparse(table.Memory{Columns: []table.Column{{}, {Categories: names(2)}, {}}, Dense: []float32{
		0, 0, -8,
		4, 1, 0,
		nan, 0, 2,
		2, 1, 0,
	}})
	r := encoded(t, m, m, Numeric())
	near(t, "cells", r.cells, []float32{0, 1, 0, -1, 1, 0, 1, 0, 0.5, 1, 0, 0.25, 0.5, 0, 1, 0}, 0)
	if !r.table.Sparse() {
		t.Error("the new table is dense")
	}
}

func TestOneHot(t *testing.T) {
	columns := []table.Column{{Name: "x", Categories: []string{"a", "b", "c", "d", "unseen"}}}
	train := table.Memory{Columns: columns, Dense: []float32{0, 1, 1, 2, 3, 3, 3, nan}}
	asked := table.Memory{Columns: columns, Dense: []float32{0, 1, 2, 3, 4, nan}}
	for _, c := range []struct {
		o     Options
		names string
		ones  []int // for the first four rows; the others have none
	}{
		{Options{}, "x=a, x=b, x=c, x=d", []int{0, 1, 2, 3}},
		{Options{Width: 4}, "x=a, x=b, x=c, x=d", []int{0, 1, 2, 3}},
		{Options{LeastRows: 2}, "x=b, x=d, x (rare)", []int{2, 0, 2, 1}},
		{Options{Width: 2}, "x=d, x (rare)", []int{1, 1, 1, 0}},
	} {
		c.o.Categories = OneHot
		r := encoded(t, train, asked, c.o)
		if r.names() != c.names || r.table.Sparse() {
			t.Fatalf("%+v: columns %s, sparse %v; want %s, dense", c.o, r.names(), r.table.Sparse(), c.names)
		}
		want := make([]float32, 6*r.width)
		for row, one := range c.ones {
			want[row*r.width+one] = 1
		}
		near(t, c.names, r.cells, want, 0)
	}
}

func TestHashingGoesByNames(t *testing.T) {
	// bucketsOf has the name of each category's column.
	bucketsOf := func(categories []string) (buckets []string) {
		m := table.Memory{Columns: []table.Column{{Name: "x", Categories: categories}}}
		for c := range categories {
			m.Dense = append(m.Dense, float32(c))
		}
		r := encoded(t, m, m, Options{Categories: Hash, Width: 100})
		if r.width < 90 || r.width > 100 || !r.table.Sparse() {
			t.Errorf("%d columns, sparse %v: want nearly 100, sparse", r.width, r.table.Sparse())
		}
		for row := range slices.Chunk(r.cells, r.width) {
			buckets = append(buckets, r.table.Columns()[slices.Index(row, 1)].Name)
		}
		return buckets
	}
	if !slices.Equal(bucketsOf(names(500))[7:], bucketsOf(names(500)[7:])) {
		t.Error("categories change their buckets when others are gone")
	}
}

func TestSameBitsOnAnyRanks(t *testing.T) {
	testsize.Long(t)
	m := mixed(3500, 3)
	for i, criterion := range []Criterion{Correlation, Information, Gain} {
		o := Options{Impute: true, Scale: true, Categories: Target, Methods: map[string]Method{"sign": OneHot}, Select: criterion}
		want := encoded(t, m, m, o)
		for how, run := range map[string]func(f func(s *worker.Session) error){
			"3 ranks":   func(f func(s *worker.Session) error) { learntest.Run(t, 3, f) },
			"6 ranks":   func(f func(s *worker.Session) error) { learntest.Run(t, 6, f) },
			"disturbed": func(f func(s *worker.Session) error) { learntest.Disturbed(t, uint64(i), f) },
		} {
			var got result
			var mu sync.Mutex
			run(func(s *worker.Session) error { return got.fitAndApply(s, &mu, m, m, o) })
			mu.Lock()
			near(t, how+": scores", got.Scores(), want.Scores(), 0)
			near(t, how+": cells", got.cells, want.cells, 0)
			if !slices.Equal(must(must(got.ONNX()).Marshal()), must(must(want.ONNX()).Marshal())) {
				t.Errorf("%s, %s: another model than on one rank", criterion, how)
			}
			mu.Unlock()
		}
	}
}

func TestBadInput(t *testing.T) {
	m := mixed(40, 2)
	with := func(change func(m *table.Memory)) table.Memory {
		m := mixed(40, 2)
		change(&m)
		return m
	}
	for want, c := range map[string]struct {
		train, asked table.Memory
		o            Options
	}{
		`encoding "hot" is unknown`:        {m, m, Options{Methods: map[string]Method{"id": "hot"}}},
		`selection by "luck" is unknown`:   {m, m, Options{Select: "luck"}},
		"best 2 columns needs a criterion": {m, m, Options{Best: 2}},
		"folds is 1":                       {m, m, Options{Folds: 1}},
		"smoothing is NaN":                 {m, m, Options{Smoothing: math.NaN()}},
		`"kin", which is not among`:        {m, m, Options{Methods: map[string]Method{"kin": Hash}}},
		`"noise", which is numeric`:        {m, m, Options{Methods: map[string]Method{"noise": Hash}}},
		"correlation needs a target":       {untargeted(m), m, Options{Select: Correlation}},
		`"kind" needs a target`:            {untargeted(m), m, Options{Categories: Target}},
		"all rows have the weight 0":       {with(func(m *table.Memory) { clear(m.Weight) }), m, Options{}},
		"none of 6 columns is left":        {with(func(m *table.Memory) { clear(m.Dense) }), m, Options{Select: Variance}},
		`column 3 is "other"`:              {m, with(func(m *table.Memory) { m.Columns[2].Name = "other" }), Options{}},
		`"kind" has different categories`:  {m, with(func(m *table.Memory) { m.Columns[1].Categories = names(5) }), Options{}},
		"fitted to a dense one":            {m, sparse(m), Numeric()},
		`column "id" by the target takes`: {
			with(func(m *table.Memory) { m.Columns[4].Categories, m.Classes = names(2000), names(2000) }), m,
			Options{Methods: map[string]Method{"id": Target}},
		},
	} {
		err := learntest.Try(t, 2, func(s *worker.Session) error {
			return new(result).fitAndApply(s, new(sync.Mutex), c.train, c.asked, c.o)
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// BenchmarkFitAndApply prepares 100,000 rows of 6 columns on one rank.
func BenchmarkFitAndApply(b *testing.B) {
	m := mixed(100_000, 2)
	o := Numeric()
	o.Methods = map[string]Method{"id": Target}
	for b.Loop() {
		learntest.Run(b, 1, func(s *worker.Session) error { return new(result).fitAndApply(s, new(sync.Mutex), m, m, o) })
	}
}
