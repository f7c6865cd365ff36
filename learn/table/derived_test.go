package table

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

func TestBinsAreEven(t *testing.T) {
	const rows = 8000
	r := rand.New(rand.NewPCG(5, 6))
	for name, draw := range map[string]func() float64{
		"Cauchy":       func() float64 { return r.NormFloat64() / r.NormFloat64() },
		"60 decades":   func() float64 { return math.Pow(10, 60*r.Float64()-30) },
		"an outlier":   func() float64 { return pick(r, 1e30, 1000+r.Float64(), 1000+r.Float64(), math.NaN()) },
		"mostly zeros": func() float64 { return pick(r, 0, 0, 0, r.NormFloat64()) },
		"ties":         func() float64 { return pick(r, r.Float64(), float64(r.IntN(8))/8) },
		"counts":       func() float64 { return math.Floor(1 / (r.Float64() + 1e-9)) },
		"neighbours":   func() float64 { return 1<<23 + float64(r.IntN(20)) },
	} {
		values, ties := make([]float32, rows), map[float32]int{}
		for i := range values {
			if values[i] = float32(draw()); !missing(values[i]) {
				ties[values[i]]++
			}
		}
		table, err := Of(Memory{Columns: make([]Column, 1), Dense: values})
		if err != nil {
			t.Fatal(err)
		}
		const most = 64
		var edges []float32
		got := make([]uint8, rows)
		learntest.Run(t, 2, func(s *worker.Session) error {
			bins, err := table.Bins(s, most)
			if err != nil {
				return err
			}
			if s.Rank() == 0 {
				edges = bins.Edges[0]
			}
			blocks, err := table.Binned(s, bins)
			for _, b := range blocks {
				copy(got[b.First:], b.Bins)
			}
			return err
		})
		if want := min(len(ties), most*9/10); len(edges) < want || len(edges) >= most {
			t.Errorf("%s: %d bins, want %d to %d", name, len(edges), want, most-1)
		}
		mixed := make([]int, most) // rows that share their bin with other values
		sizes := make([]int, most)
		for _, bin := range got {
			sizes[bin]++
		}
		for i, v := range values {
			want := slices.IndexFunc(edges, func(e float32) bool { return v <= e })
			if missing(v) {
				want = len(edges)
			} else if sizes[want] > ties[v] {
				mixed[want]++
			}
			if int(got[i]) != want {
				t.Fatalf("%s: %v is in bin %d, want %d", name, v, got[i], want)
			}
		}
		if n := slices.Max(mixed); n > 2*rows/most {
			t.Errorf("%s: a bin of several values has %d rows, want at most twice %d", name, n, rows/most)
		}
	}
}

func TestSplitAndMapKeepRowsAndGroups(t *testing.T) {
	const rows, size = 3000, 5
	var content strings.Builder
	for i := range rows {
		fmt.Fprintf(&content, "%d qid:%d 1:%d\n", i+1, i/size, i+1)
	}
	path := saved(t, "a.svm", content.String())
	var before []string
	for _, ranks := range []int{1, 4} {
		sides := [2][]string{make([]string, rows), make([]string, rows)}
		learntest.Run(t, ranks, func(s *worker.Session) error {
			table, err := Open(s, Options{pieceBytes: 4 << 10}, path)
			if err != nil {
				return err
			}
			table, err = table.Map(s, "negate", []Column{{Name: "x"}}, false, func(in Block, out *Block) {
				for i, v := range in.Values {
					out.Dense[i] = -v
				}
			})
			if err != nil {
				return err
			}
			train, held := table.Split(0.2, 7)
			_, nothing := table.Split(0, 7)
			if held.Rows() != size*held.Groups() || held.Rows() < rows*15/100 || held.Rows() > rows*25/100 {
				return fmt.Errorf("%d rows in %d groups are held out", held.Rows(), held.Groups())
			}
			return cmp.Or(spelled(s, train, sides[0]), spelled(s, held, sides[1]), spelled(s, nothing, nil))
		})
		all := slices.Concat(sides[:]...)
		if before != nil && !slices.Equal(all, before) {
			t.Errorf("%d ranks split otherwise than one", ranks)
		}
		before = all
		side := 0
		for i := range rows {
			want := strings.Join(plainly([]string{fmt.Sprintf("x=%d label=%d", -i-1, i+1)}, "group", fmt.Sprint(i/size)), " ")
			if i%size == 0 && sides[side][0] != want {
				side = 1 - side
			}
			if sides[side][0] != want {
				t.Fatalf("row %d is %q, want %q", i, sides[side][0], want)
			}
			sides[side] = sides[side][1:]
		}
	}
}
