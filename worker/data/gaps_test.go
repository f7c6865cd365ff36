package data

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func TestFillsAndJoins(t *testing.T) {
	nan := float32(math.NaN())
	x := &Numbers{Each: 2, Values: []float32{1, 5, nan, 5, 3, nan, 5, 5}}
	means, deviations, err := Moments(x)
	if err != nil || !slices.Equal(means, []float32{3, 5}) || deviations[1] != 1 || !approx.Equal(float64(deviations[0]), math.Sqrt(8./3), 1e-6) {
		t.Errorf("means %v, deviations %v (%v), want [3 5] [1.63 1]", means, deviations, err)
	}
	set, err := New(Join(Fill(x, means...), OneHot(&Numbers{Each: 1, Values: []float32{0, 1, 2, 1}}, 3)))
	if err != nil {
		t.Fatal(err)
	}
	row := make([]float32, 5)
	for i, want := range [][]float32{{1, 5, 1, 0, 0}, {3, 5, 0, 1, 0}, {3, 5, 0, 0, 1}, {5, 5, 0, 1, 0}} {
		if err := set.Row(i, row); err != nil || !slices.Equal(row, want) {
			t.Errorf("row %d is %v, want %v (%v)", i, row, want, err)
		}
	}
	x.Names = []string{"length", "width"}
	raw := &Numbers{Each: 1, Values: []float32{1, 2, 3, 4}, Names: []string{"age"}}
	set, err = New(Divide(Join(Normalize(Fill(x, 0), means, deviations), raw), 2))
	if err != nil {
		t.Fatal(err)
	}
	if names := set.Names(0); !slices.Equal(names, []string{"length", "width", "age"}) {
		t.Errorf("columns are named %q", names)
	}
	steps := set.Scalings(0)
	if len(steps) != 2 || !slices.Equal(steps[0].Means, []float32{3, 5, 0}) || !slices.Equal(steps[0].Deviations, []float32{deviations[0], 1, 1}) || !slices.Equal(steps[1].Deviations, []float32{2}) {
		t.Errorf("scalings are %v", steps)
	}
	for want, c := range map[string]Column{
		"3 replacement values for 2 features":       Divide(Fill(x, 1, 2, 3), 2),
		"has 4 samples, *data.Numbers has 1":        Join(x, &Numbers{Each: 1, Values: []float32{1}}),
		"a dataset of 1 columns has no samples":     Join(),
		"one-hot of *data.Numbers: a sample has 2 ": Join(x, OneHot(x, 2)),
	} {
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if _, _, err := Moments(&Numbers{Each: 1, Values: []float32{nan}}); err == nil || !strings.Contains(err.Error(), "feature 0 is missing in every row") {
		t.Error(err)
	}
}
