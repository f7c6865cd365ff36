package cut

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// dumb lists a cut's elements by asking of each element of the whole which row it is in.
func dumb(c Cut) (elements []float32) {
	for i := range product(c.Whole) {
		if row := i / c.Inner() % c.Length(); c.From <= row && row < c.To {
			elements = append(elements, float32(i))
		}
	}
	return elements
}

// Whatever the shape, even parts cover the whole, and each method agrees with a dumb list.
func TestPartsMakeTheWhole(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		shape := make([]int, 1+r.IntN(3))
		for i := range shape {
			shape[i] = 1 + r.IntN(4)
		}
		axis, blocks, unit, parts := r.IntN(len(shape)), 1+r.IntN(3), 1+r.IntN(2), 1+r.IntN(5)
		shape[axis] *= blocks * unit
		whole, again := dumb(Even(shape, axis, blocks, unit, 0, 1)), make([]float32, product(shape))
		var cuts []Cut
		for p := range parts {
			c := Even(shape, axis, blocks, unit, p, parts)
			part := c.Take(whole)
			if want := dumb(c); c.Check() != nil || c.From%unit != 0 || !slices.Equal(part, want) || product(c.Shape()) != len(want) {
				t.Fatalf("%+v (%v) of shape %v takes %v, want %v", c, c.Check(), c.Shape(), part, want)
			}
			for i := range len(whole) + 1 {
				if want, _ := slices.BinarySearch(part, float32(i)); c.Before(i) != want {
					t.Fatalf("%+v has %d elements before %d, want %d", c, c.Before(i), i, want)
				}
			}
			c.Put(part, again)
			cuts = append(cuts, c)
		}
		if err := Cover(cuts); err != nil || !slices.Equal(again, whole) {
			t.Fatalf("%+v make %v: %v", cuts, again, err)
		}
		if Cover(cuts[1:]) == nil || Cover(append(cuts, cuts[0])) == nil || Cover(append(cuts, Cut{})) == nil {
			t.Fatalf("%+v cover the whole with a part less or more", cuts)
		}
	}
}

func TestTheZeroCutIsAllOfATensor(t *testing.T) {
	whole := []float32{1, 2, 3}
	if part := (Cut{}).Take(whole); !slices.Equal(part, whole) || (Cut{}).Check() != nil {
		t.Errorf("it takes %v of %v", part, whole)
	}
}

func TestCutsThatAreRefused(t *testing.T) {
	shape := []int{4, 6}
	for _, c := range []Cut{
		{To: 1},
		{Whole: []int{-1}},
		{Whole: []int{math.MaxInt / 2, 4}},
		{Whole: shape, Axis: 2},
		{Whole: shape, Axis: -1},
		{Whole: shape, Blocks: 3},
		{Whole: shape, Blocks: -1},
		{Whole: shape, From: -1},
		{Whole: shape, From: 2, To: 1},
		{Whole: shape, Axis: 1, Blocks: 3, To: 3},
	} {
		if c.Check() == nil {
			t.Errorf("%+v passes", c)
		}
	}
}
