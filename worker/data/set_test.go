package data

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
)

// counting is a column of each numbers a sample, which count on.
func counting(n, each int) *Numbers {
	c := &Numbers{Each: each, Values: make([]float32, n*each)}
	for i := range c.Values {
		c.Values[i] = float32(i)
	}
	return c
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func row(t testing.TB, s *Set, epoch, sample int) [][]float32 {
	t.Helper()
	var inputs [][]float32
	for _, w := range s.Widths() {
		inputs = append(inputs, make([]float32, w))
	}
	if err := s.RowIn(epoch, sample, inputs...); err != nil {
		t.Fatal(err)
	}
	return inputs
}

func TestSetIsColumnsSideBySide(t *testing.T) {
	s := must(New(counting(5, 3), OneHot(counting(5, 1), 5)))(t)
	if s.Len() != 5 || !slices.Equal(s.Widths(), []int{3, 5}) {
		t.Fatalf("%d samples of %v, want 5 of [3 5]", s.Len(), s.Widths())
	}
	if got := row(t, s, 0, 2); fmt.Sprint(got) != "[[6 7 8] [0 0 1 0 0]]" {
		t.Errorf("row 2 is %v", got)
	}
	for class, want := range []float64{0, 0, 1, 0, 0} {
		output := make([]float32, 5)
		output[class] = 0.5
		if got := s.Right(2, output); got != want {
			t.Errorf("class %d for sample 2 is right: %v, want %v", class, got, want)
		}
		if numbered := must(New(counting(5, 3), counting(5, 1)))(t); numbered.Right(2, output) != want {
			t.Errorf("class %d for sample 2, of class numbers, is right: want %v", class, want)
		}
	}
}

// Labels that a model has no place for are found before anything is trained.
func TestLabelsWithoutAPlace(t *testing.T) {
	if err := must(New(counting(5, 3), OneHot(counting(5, 1), 5)))(t).Classes(); err != nil {
		t.Error(err)
	}
	s := must(New(counting(5, 3), OneHot(counting(5, 1), 4)))(t)
	if err := s.Classes(); err == nil || !strings.HasPrefix(err.Error(), "sample 4: *data.Numbers: class 4, want 0 to 3") {
		t.Errorf("%v, want the sample with class 4", err)
	}
	s = must(New(counting(5, 3), counting(5, 1)))(t)
	for below, want := range map[int]bool{5: false, 4: true, 1: true} {
		sample, v, found := s.Outside(1, below, false)
		if found != want || found && (sample != below || v != float32(below)) {
			t.Errorf("below %d: sample %d with %v, %t", below, sample, v, found)
		}
	}
	changed := s.Map(1, func(*rand.Rand, [][]float32) {})
	if _, _, found := changed.Outside(1, 1, false); found {
		t.Error("labels that may be changed yet were refused")
	}
}

func TestSetRefuses(t *testing.T) {
	bytes := &Array{Name: "data file x", Kind: Uint8, Shape: []int{4, 2}, Bytes: make([]byte, 8)}
	for want, columns := range map[string][]Column{
		"a dataset of 0 columns has no samples":                                    nil,
		"data file x has 4 samples, *data.Numbers has 3: the columns of a dataset": {bytes, counting(3, 1)},
		"one-hot of data file x: a sample has 2 values, want a single class index": {OneHot(bytes, 3)},
		"normalizing data file x: 3 means and 3 deviations for 2 values":           {Normalize(bytes, make([]float32, 3), make([]float32, 3))},
		"normalizing data file x: 1 means and 2 deviations for 2 values":           {Normalize(bytes, make([]float32, 1), make([]float32, 2))},
		"normalizing data file x: deviation 1 is 0":                                {Normalize(bytes, []float32{1, 2}, []float32{1, 0})},
	} {
		if _, err := New(columns...); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	s := must(New(counting(5, 3), OneHot(counting(5, 1), 4)))(t)
	three, four := make([]float32, 3), make([]float32, 4)
	for _, c := range []struct {
		want   string
		sample int
		inputs [][]float32
	}{
		{"the model has 1 inputs, but the dataset has 2 columns", 0, [][]float32{three}},
		{"input 0 of the model has 4 values per row, but *data.Numbers has 3", 0, [][]float32{four, four}},
		{"*data.Numbers: class 4, want 0 to 3", 4, [][]float32{three, four}},
		{"there are 5 samples in the dataset", 5, [][]float32{three, four}},
		{"there are 5 samples in the dataset", -1, [][]float32{three, four}},
	} {
		if err := s.Row(c.sample, c.inputs...); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}

func TestNormalizeChannels(t *testing.T) {
	want := []float32{-0.5, 0, -0.25, 0}
	bytes := &Array{Kind: Uint8, Shape: []int{1, 4}, Bytes: []byte{0, 1, 2, 3}}
	for name, c := range map[string]Column{"numbers": counting(1, 4), "bytes": bytes} {
		s := must(New(Normalize(c, []float32{1, 3}, []float32{2, 4})))(t)
		if got := row(t, s, 0, 0)[0]; !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	if got := row(t, must(New(Divide(bytes, 255)))(t), 0, 0)[0]; got[3] != float32(3)/255 {
		t.Errorf("3/255 is %v", got[3])
	}
}

func TestDivideBytesOfAnyWidth(t *testing.T) {
	for _, width := range []int{1, 8, 15, 1024, 1025, 2061} {
		bytes, want := make([]byte, width), make([]float32, width)
		for i := range bytes {
			bytes[i] = byte(1 + i%251)
			want[i] = float32(bytes[i]) / 255
		}
		s := must(New(Divide(&Array{Kind: Uint8, Shape: []int{1, width}, Bytes: bytes}, 255)))(t)
		if got := row(t, s, 0, 0)[0]; !slices.Equal(got, want) {
			t.Errorf("width %d: got %v, want %v", width, got, want)
		}
	}
}

func TestSplitAndSlice(t *testing.T) {
	s := must(New(counting(100, 1)))(t)
	rest, taken := s.Split(0.25, 7)
	var all []float32
	for _, part := range []*Set{rest, taken} {
		var numbers []float32
		for i := range part.Len() {
			numbers = append(numbers, row(t, part, 0, i)[0][0])
		}
		if slices.IsSorted(numbers) {
			t.Error("the samples are in order")
		}
		all = append(all, numbers...)
	}
	slices.Sort(all)
	if rest.Len() != 75 || taken.Len() != 25 || !slices.Equal(all, s.columns[0].(*Numbers).Values) {
		t.Errorf("%d and %d samples: %v", rest.Len(), taken.Len(), all)
	}
	part := s.Slice(10, 50).Slice(5, 8)
	if got := row(t, part, 0, 2)[0][0]; part.Len() != 3 || got != 17 {
		t.Errorf("sample 2 of %d is %v, want 17 of 3", part.Len(), got)
	}
	if err := part.Row(3, make([]float32, 1)); err == nil {
		t.Error("a sample behind the slice was read")
	}
}

// What an epoch makes of a sample follows from the seed, the epoch and the sample, whoever reads
// it, and Row leaves it as it is.
func TestChangesFollowFromTheSample(t *testing.T) {
	plain := must(New(counting(50, 4)))(t)
	noisy := func(r *rand.Rand, inputs [][]float32) {
		for i := range inputs[0] {
			inputs[0][i] += r.Float32()
		}
	}
	s := plain.Map(1, noisy).Map(2, noisy)
	want := map[[2]int][]float32{}
	for epoch := range 3 {
		for sample := range 50 {
			x := row(t, s, epoch, sample)[0]
			for other, y := range want {
				if x[0]-float32(4*sample) == y[0]-float32(4*other[1]) {
					t.Fatalf("epoch %d changes sample %d as epoch %d changes %d", epoch, sample, other[0], other[1])
				}
			}
			want[[2]int{epoch, sample}] = x
		}
	}
	var readers sync.WaitGroup
	for seed := range uint64(4) {
		readers.Go(func() {
			r := rand.New(rand.NewPCG(seed, 0))
			to := make([]float32, 4)
			for range 200 {
				epoch, sample := r.IntN(3), r.IntN(50)
				if err := s.RowIn(epoch, sample, to); err != nil || !slices.Equal(to, want[[2]int{epoch, sample}]) {
					t.Errorf("epoch %d, sample %d: %v %v, want %v", epoch, sample, to, err, want[[2]int{epoch, sample}])
				}
			}
		})
	}
	readers.Wait()
	part := s.Slice(20, 30)
	if got := row(t, part, 1, 3)[0]; !slices.Equal(got, want[[2]int{1, 23}]) {
		t.Errorf("sample 23 by another number: %v, want %v", got, want[[2]int{1, 23}])
	}
	to := make([]float32, 4)
	if err := s.Row(2, to); err != nil || !slices.Equal(to, []float32{8, 9, 10, 11}) {
		t.Errorf("sample 2 as it is: %v %v", to, err)
	}
	other := plain.Map(3, noisy)
	if slices.Equal(row(t, other, 0, 0)[0], row(t, plain.Map(1, noisy), 0, 0)[0]) {
		t.Error("two seeds change alike")
	}
}
