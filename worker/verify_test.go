package worker

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

func floats(t Tensor) []float32 { return kernels.As[float32](t.Data) }

// TestHashCoversAll flips a bit in each byte of a state in turn. Exactly one step's hash must change.
func TestHashCoversAll(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	for range 50 {
		st := &State{}
		for i := range 1 + r.IntN(5) {
			data := make([]uint8, r.IntN(40))
			st.all = append(st.all, Tensor{Name: fmt.Sprint(i), Data: kernels.Of(data)})
		}
		every := 1 + r.IntN(60)
		v := newModelReplica(st, every, 2)
		before := make([]int64, every)
		for step := range before {
			before[step] = v.hash(step)
		}
		for _, x := range st.all {
			for i := range x.Data.Bytes {
				x.Data.Bytes[i] ^= 1 << r.IntN(8)
				noticed := 0
				for step, h := range before {
					if v.hash(step+every*r.IntN(9)) != h {
						noticed++
					}
				}
				if noticed != 1 {
					t.Fatalf("byte %d of tensor %s of %d bytes: %d of %d steps notice, want 1", i, x.Name, v.bytes, noticed, every)
				}
				for step := range before { // use the modified state as the new baseline
					before[step] = v.hash(step)
				}
			}
		}
	}
}

func TestCompare(t *testing.T) {
	for _, x := range []struct {
		name  string
		size  int
		sums  []int64 // checksums of two tensors per rank
		want  []mismatch
		right int // the rank to repair from; -1 if there is no majority
	}{
		{"alike", 3, []int64{5, 6, 5, 6, 5, 6}, nil, 0},
		{"one of three", 3, []int64{5, 6, 5, 7, 5, 6}, []mismatch{{tensor: 1, groups: [][]int{{0, 2}, {1}}}}, 0},
		{"rank 0", 3, []int64{4, 6, 5, 6, 5, 6}, []mismatch{{tensor: 0, groups: [][]int{{1, 2}, {0}}}}, 1},
		{"two of two", 2, []int64{5, 6, 5, 7}, []mismatch{{tensor: 1, groups: [][]int{{0}, {1}}}}, -1},
		{"two and two", 4, []int64{1, 0, 2, 0, 2, 0, 1, 0}, []mismatch{{tensor: 0, groups: [][]int{{0, 3}, {1, 2}}}}, -1},
		{"most, but not more than half", 4, []int64{1, 0, 2, 0, 2, 0, 3, 0}, []mismatch{{tensor: 0, groups: [][]int{{1, 2}, {0}, {3}}}}, -1},
		{"all", 3, []int64{1, 0, 2, 0, 3, 0}, []mismatch{{tensor: 0, groups: [][]int{{0}, {1}, {2}}}}, -1},
	} {
		got := compare(x.sums, x.size)
		if !reflect.DeepEqual(got, x.want) {
			t.Errorf("%s: %v, want %v", x.name, got, x.want)
		}
		for _, s := range got {
			if from, ok := s.from(); ok != (x.right >= 0) || ok && from != x.right {
				t.Errorf("%s: from rank %d (%t), want %d", x.name, from, ok, x.right)
			}
		}
	}
}

// TestFlippedBit flips a bit on one rank. If the whole state is compared in each step, training continues as if
// nothing had happened.
func TestFlippedBit(t *testing.T) {
	p := Sampler{Samples: 200, Batch: 20, Epochs: 4, Seed: 8}
	undisturbed, want := fit(t, 3, p, 1, nil)
	for _, x := range []struct {
		name  string
		rank  int
		every int
		flip  func(m *regression, o *heavyBall)
		what  string
	}{
		{"parameter of rank 0", 0, 1, func(m *regression, _ *heavyBall) { flipBit(&m.w1[3]) }, "w1"},
		{"parameter of rank 2", 2, 1, func(m *regression, _ *heavyBall) { flipBit(&m.w2[7]) }, "w2"},
		{"velocity", 1, 1, func(_ *regression, o *heavyBall) { flipBit(&floats(o.v[0])[0]) }, "optimizer.w1.velocity"},
		{"several", 1, 1, func(m *regression, o *heavyBall) { flipBit(&m.w1[0]); flipBit(&m.w2[0]) }, "w1 and 1 more tensors"},
		// The NaN makes the step non-finite before this slice of the state is due to be compared.
		{"not a number", 1, 1000, func(m *regression, _ *heavyBall) { m.w2[1] = float32(math.NaN()) }, "w2"},
	} {
		t.Run(x.name, func(t *testing.T) {
			errs, c, l, weights := guarded(t, 3, p, control.Checkpointing{}, control.Guards{VerifyEvery: x.every}, func(s *Session, m *regression, o *heavyBall, step int) Row {
				if s.Rank() == x.rank && step == 17 {
					x.flip(m, o)
				}
				return nil
			})
			if len(errs) > 0 {
				t.Fatal(errors.Join(errs...))
			}
			said := fmt.Sprintf("warning: before step 18, rank %d (host h) had different values in %s: repaired", x.rank, x.what)
			if len(c.said) != 1 || !strings.HasPrefix(c.said[0], said) {
				t.Errorf("said %q, want %q", c.said, said)
			}
			near(t, l, undisturbed, 1e-4)
			weights[3] = want[0]
			sameBits(t, weights, 4)
		})
	}
}

// TestFlippedBitIsFound compares one slice of the state per step, so a flipped bit is found only when its slice is
// compared.
func TestFlippedBitIsFound(t *testing.T) {
	p := Sampler{Samples: 200, Batch: 20, Epochs: 4, Seed: 8}
	const every, at = 11, 9
	errs, c, _, weights := guarded(t, 4, p, control.Checkpointing{}, control.Guards{VerifyEvery: every}, func(s *Session, m *regression, _ *heavyBall, step int) Row {
		if s.Rank() == 3 && step == at {
			flipBit(&m.w1[30])
		}
		return nil
	})
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	sameBits(t, weights, 4)
	var step int
	if len(c.said) != 1 || !strings.Contains(c.said[0], "rank 3 (host h) had different values in w1") {
		t.Fatalf("said %q", c.said)
	}
	if _, err := fmt.Sscanf(c.said[0], "warning: before step %d,", &step); err != nil || step <= at || step > at+every {
		t.Errorf("found before step %d (%v), want within %d steps of %d", step, err, every, at)
	}
}

func TestNoMajority(t *testing.T) {
	p := Sampler{Samples: 200, Batch: 20, Epochs: 4, Seed: 8}
	errs, _, _, _ := guarded(t, 2, p, control.Checkpointing{}, control.Guards{VerifyEvery: 1}, func(s *Session, m *regression, _ *heavyBall, step int) Row {
		if s.Rank() == 1 && step == 9 {
			flipBit(&m.w1[30])
		}
		return nil
	})
	if len(errs) != 2 {
		t.Fatalf("%v, want an error a rank", errs)
	}
	for _, err := range errs {
		kind, status := classify(err)
		if kind != control.KindMismatch || status != control.StatusDisagree || !strings.Contains(err.Error(), "before step 10, w1 differs between ranks 0 and 1") {
			t.Errorf("%v (%s, %d)", err, kind, status)
		}
	}
}

// flipBit changes a value, but not so much that training fails.
func flipBit(x *float32) { *x = math.Float32frombits(math.Float32bits(*x) ^ 1<<21) }

// BenchmarkVerify measures the per-step cost of comparing 100 MiB of state once per default interval. For
// reference, it also measures an optimizer step over the same state.
func BenchmarkVerify(b *testing.B) {
	params := []Tensor{{Name: "w", Data: kernels.Of(make([]float32, 50<<18))}}
	grads := []Tensor{{Name: "w", Data: kernels.Of(make([]float32, 50<<18))}}
	var o heavyBall
	moments, err := o.Init(params)
	if err != nil {
		b.Fatal(err)
	}
	st := &State{all: append(params, moments...)}
	b.Run("hash", func(b *testing.B) {
		v := newModelReplica(st, control.DefaultVerifyEvery, 2)
		step := 0
		for b.Loop() {
			v.hash(step)
			step++
		}
	})
	b.Run("optimizer", func(b *testing.B) {
		for b.Loop() {
			if err := o.Step(0.1, params, grads); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func TestTheProgramsOwnTensorsAreNotCompared(t *testing.T) {
	own := Tensor{Name: "own", Shape: []int{1}, Data: kernels.Of([]float32{1})}
	st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(1), Average: 0.9, Extra: []Tensor{own}}
	if err := st.prepare(); err != nil {
		t.Fatal(err)
	}
	compared := newModelReplica(st, 1, 2).tensors
	if len(compared) != len(st.all)-1 || slices.ContainsFunc(compared, func(x Tensor) bool { return x.Name == "extra.own" }) {
		t.Errorf("%d of %d tensors are compared, want all but the program's own", len(compared), len(st.all))
	}
}
