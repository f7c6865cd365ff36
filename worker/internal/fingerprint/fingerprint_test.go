package fingerprint

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func TestProbeSamples(t *testing.T) {
	for _, n := range []int{1, 2, 31, 32, 33, 1000, 1 << 40} {
		samples := probeSamples(n)
		slices.Sort(samples)
		if len(slices.Compact(samples)) != min(n, MaxProbes) || samples[0] < 0 || samples[len(samples)-1] >= n {
			t.Errorf("of %d samples: %v", n, samples)
		}
	}
}

// The digest must not change, so that a checkpoint from any version resumes with the same data.
func TestRowDigestIsStable(t *testing.T) {
	nan, inf := float32(math.NaN()), float32(math.Inf(-1))
	got, want := rowDigest([]float32{1, -2, 300, 0, nan, inf}), 40.70988
	if !approx.Equal(float64(got), want, 1e-4) {
		t.Errorf("got %v, want %v", got, want)
	}
}
