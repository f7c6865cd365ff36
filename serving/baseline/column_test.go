package baseline

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/serving"
)

func TestRangesHaveEqualSharesAndTiesTheirOwn(t *testing.T) {
	for _, c := range []struct {
		name        string
		value       func(i float64) float64
		categorical bool
		want        string
	}{
		{"a long tail", func(i float64) float64 { return math.Exp(i / 5) }, false, "[10 10 10 10 10 10 10 10 10 10 0]"},
		{"mostly zeros", func(i float64) float64 { return max(i-69, 0) }, false, "[0 70 10 10 10 0]"},
		{"mostly ones", func(i float64) float64 { return min(i/5, 1) }, false, "[5 95 0 0]"},
		{"constant", func(float64) float64 { return 7 }, false, "[0 100 0 0]"},
		{"half missing", func(i float64) float64 { return math.Sqrt(i - 50) }, false, "[5 5 5 5 5 5 5 5 5 5 50]"},
		{"all missing", func(float64) float64 { return math.NaN() }, false, "[0 100]"},
		{"categories", func(i float64) float64 { return math.Floor(i / 45) }, true, "[45 45 10 0 0]"},
		{"many categories", func(i float64) float64 { return min(i, 30) }, true, "[35 15 0]"},
	} {
		x := make([]float64, 100)
		for i := range x {
			x[i] = c.value(float64(i))
		}
		column := Column{Of: Number}
		column.count(x, c.categorical)
		if fmt.Sprint(column.Counts) != c.want || !column.Valid() {
			t.Errorf("%s: %+v, want the counts %s", c.name, column, c.want)
		}
	}
}

// Of 40 equally likely categories, any 20 have half of the traffic.
func TestChosenCategoriesHaveTheirTrueShare(t *testing.T) {
	r, others, rows := rand.New(rand.NewPCG(1, 2)), 0, 0
	for range 20 {
		x := make([]float64, 400)
		for i := range x {
			x[i] = float64(r.IntN(40))
		}
		var c Column
		c.count(x, true)
		others, rows = others+c.Counts[len(c.Categories)], rows+c.Rows
	}
	if share := float64(others) / float64(rows); !(share > 0.47 && share < 0.53) {
		t.Errorf("the other categories have a share of %.3f, want 0.5", share)
	}
}

func TestWideRowsHaveAMeanASpreadAndAClass(t *testing.T) {
	row := slices.Repeat([]float32{1, 5}, apart)
	row[2], row[3] = float32(math.NaN()), float32(math.NaN())
	all, err := Measure(negative{}, [][]serving.Tensor{tensor(len(row), row...)})
	got := ""
	for _, d := range all {
		for _, c := range d.Columns {
			got += fmt.Sprintf("%s %s %v, ", c.Tensor, c.Of, c.Mean)
		}
	}
	if want := "x mean 3, x spread 2, y mean -3, y spread 2, y class 0, "; got != want || err != nil {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func TestCoarseCountsAsTheHistogramDid(t *testing.T) {
	for most := 1; most < 200; most++ {
		x := []float64{math.NaN()}
		for i := range most + 1 {
			x = append(x, float64(i)/10)
		}
		c := describe("x", slices.Clone(x)).Coarse()
		again := make([]int, len(c.Counts))
		for _, v := range x {
			again[c.Range(v)]++
		}
		if !slices.Equal(again, c.Counts) {
			t.Fatalf("tenths up to %d: counted %v, and the histogram has %v", most, again, c.Counts)
		}
	}
}
