package steptime

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestHistogramCountsFiniteValues(t *testing.T) {
	nan, inf := float32(math.NaN()), float32(math.Inf(1))
	for _, c := range []struct {
		x    []float32
		want control.Histogram
	}{
		{[]float32{0, 1.5, nan, 1.5, 30, inf, -inf}, control.Histogram{Max: 30, Sum: 33, Squares: 904.5, Counts: [control.Bins]uint16{0: 1, 1: 2, 29: 1}}},
		{[]float32{2, 2}, control.Histogram{Min: 2, Max: 2, Sum: 4, Squares: 8, Counts: [control.Bins]uint16{2}}},
		{[]float32{nan}, control.Histogram{}},
		{nil, control.Histogram{}},
	} {
		if got, ok := histogramOf(c.x); got != c.want || ok != (c.want.Max > 0) {
			t.Errorf("%v: %+v, %v; want %+v", c.x, got, ok, c.want)
		}
	}
}

func TestHistogramOfALargeMatrixSeesAllColumns(t *testing.T) {
	x := make([]float32, maxSampled*control.Bins)
	for i := range x {
		x[i] = float32(i % control.Bins)
	}
	h, _ := histogramOf(x)
	if least, most := slices.Min(h.Counts[:]), slices.Max(h.Counts[:]); least < 100 || most > 175 {
		t.Errorf("counts %v, want about %d each", h.Counts, maxSampled/control.Bins)
	}
}

func TestHistogramNamesAreShortText(t *testing.T) {
	if got := histogramName("\xff" + strings.Repeat("é", 1000) + ".bias"); !utf8.ValidString(got) || len(got) > 300 || !strings.HasSuffix(got, ".bias") {
		t.Errorf("the name is %q", got)
	}
}

func TestHistogramsSlowDownToOneASecond(t *testing.T) {
	pace, taken, warned := HistogramPace{Every: 1}, 0, 0
	for step := 1; step <= freeHistograms+3000; step++ {
		due, warn := pace.Due(step, time.UnixMilli(int64(step)))
		if due {
			taken++
		}
		if warn {
			warned++
		}
	}
	if taken != freeHistograms+3 || warned != 1 {
		t.Errorf("%d taken with %d warnings, want %d with one", taken, warned, freeHistograms+3)
	}
}

func BenchmarkHistogram(b *testing.B) {
	x := make([]float32, 1<<22)
	for i := range x {
		x[i] = float32(i % 1000)
	}
	for b.Loop() {
		histogramOf(x)
	}
}
