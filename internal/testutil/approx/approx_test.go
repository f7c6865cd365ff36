package approx

import (
	"math"
	"testing"
)

func TestValuesThatAreNotFiniteFail(t *testing.T) {
	nan, inf := math.NaN(), math.Inf(1)
	for _, pair := range [][2]float64{{nan, 1}, {1, nan}, {nan, nan}, {inf, 1}, {1, -inf}, {inf, inf}} {
		got, want := pair[0], pair[1]
		if Equal(got, want, inf) || Close(got, want, 1) {
			t.Errorf("%v passes for %v", got, want)
		}
		// The bad element is followed by a good one, which must not hide it.
		gots, wants := []float64{got, 2}, []float64{want, 3}
		for _, d := range []float64{Diff(got, want), MaxDiff(gots, wants), MaxRelDiff(gots, wants, 1)} {
			if d != inf {
				t.Errorf("%v differs from %v by %v, want +Inf", got, want, d)
			}
		}
	}
	if Equal(1.0, 1, nan) {
		t.Error("a tolerance of NaN passes")
	}
}

func TestTolerances(t *testing.T) {
	if !Equal[float32](1, 1.5, 0.5) || Equal[float32](1.5, 1, 0.25) || Equal(101.0, 100, 0.5) {
		t.Error("Equal's tolerance is not absolute and inclusive")
	}
	if !Close(-101.0, -100, 0.01) || Close(102.0, 100, 0.01) || !Close(0.01, 0, 0.01) || Close(0.02, 0, 0.01) {
		t.Error("Close's tolerance is not relative above 1 and absolute below")
	}
	for i, c := range [][2]float64{
		{MaxDiff([]float32{1, 5, 2}, []float32{2, 2, 2}), 3},
		{MaxDiff([]float32{1}, []float32{1, 1}), math.Inf(1)},
		{MaxRelDiff([]float32{1, -4}, []float32{2, -4}, 1), 0.25},
		{MaxRelDiff([]float32{0.5}, []float32{0.25}, 1), 0.25},
		{MaxRelDiff([]float32{0.5}, []float32{0.25}, 0), 1},
		{MaxRelDiff([]float32{0}, []float32{0}, 0), 0},
	} {
		if c[0] != c[1] {
			t.Errorf("case %d: got %v, want %v", i, c[0], c[1])
		}
	}
}
