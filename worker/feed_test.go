package worker

import (
	"fmt"
	"slices"
	"testing"
)

// fed returns a feed whose inputs have the given widths.
func fed(widths ...int) *feed {
	f := &feed{}
	for _, w := range widths {
		f.inputs = append(f.inputs, matrix{width: w})
	}
	return f
}

// TestPaddingIsLikeASample fills only some rows of a batch. The padding rows must look like samples, because a
// model may take the logarithm of every row.
func TestPaddingIsLikeASample(t *testing.T) {
	m := newRegression(2, 3, 1)
	if err := m.Compile(4); err != nil {
		t.Fatal(err)
	}
	f, err := newFeed(m)
	if err != nil {
		t.Fatal(err)
	}
	read := func(sample int, inputs ...[]float32) error {
		for _, in := range inputs {
			for i := range in {
				in[i] = float32(10*sample + i)
			}
		}
		return nil
	}
	want := func(mask []float32, x ...float32) {
		t.Helper()
		if !slices.Equal(m.x, x) || !slices.Equal(m.mask, mask) {
			t.Errorf("rows %v weigh %v, want %v and %v", m.x, m.mask, x, mask)
		}
	}
	if err := f.fill([]int{1, 2}, read); err != nil {
		t.Fatal(err)
	}
	want([]float32{1, 1, 0, 0}, 10, 11, 20, 21, 10, 11, 10, 11)
	if err := f.fill(nil, read); err != nil { // only other ranks have samples in this step
		t.Fatal(err)
	}
	want([]float32{0, 0, 0, 0}, 10, 11, 20, 21, 10, 11, 10, 11)
	f.take(&rowBuffers{inputs: [][]float32{{30, 31, 40, 41, 50, 51}, {30, 40, 50}}}, 1, 3)
	want([]float32{1, 1, 0, 0}, 40, 41, 50, 51, 40, 41, 40, 41)
	if err := f.fill([]int{1}, func(int, ...[]float32) error { return fmt.Errorf("no such file") }); err == nil {
		t.Error("a sample that can't be read was filled in")
	}
}
