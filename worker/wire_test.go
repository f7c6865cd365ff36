package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
)

// loud is a regression model whose gradients are multiplied by a factor.
type loud struct {
	*regression
	by float32
}

func (m *loud) Backward(ready func(int, []float32)) (float64, error) {
	return m.regression.Backward(func(param int, g []float32) {
		kernels.Scale32(g, m.by)
		ready(param, g)
	})
}

// sent is the result of send, which trains a loud model with a given wire type and a learning rate that compensates
// for the factor. exponents holds each rank's scaling exponent before each step, by step and generation.
type sent struct {
	*ledger
	weights   map[int][]float32
	exponents map[[2]int][]int
}

func send(t *testing.T, size int, p Sampler, saves control.Checkpointing, wire kernels.Type, by float32, kill int) (sent, []error) {
	t.Helper()
	data := newWaves(p.Samples, 5)
	r := sent{newLedger(), map[int][]float32{}, map[[2]int][]int{}}
	var once sync.Once
	errs, _ := RunCluster(t, size, saves, func(k *Rank) error {
		m := &loud{newRegression(5, 8, uint64(k.Slot)+1), by}
		st := &State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(0.01 / float64(by)), BucketBytes: 64, Wire: wire}
		return k.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if kill > 0 && step.Number == kill && s.Rank() == 1 {
					once.Do(func() { k.cluster.Kill(k.Slot) })
				}
				key := [2]int{step.Number, int(s.Generation())}
				if !step.Again { // a repeated step already has the exponent from after the step
					r.mu.Lock()
					r.exponents[key] = append(r.exponents[key], st.scaling.Exponent)
					r.mu.Unlock()
				}
				if _, err := r.train(s, step, data.row); err != nil {
					return err
				}
			}
			r.mu.Lock()
			r.weights[s.Rank()] = slices.Concat(m.w1, m.w2)
			r.mu.Unlock()
			return nil
		})
	}, nil)
	return r, errs
}

// exponent returns the scaling exponent before a step, and checks that all ranks had the same one.
func (r sent) exponent(t *testing.T, step int) (e int) {
	t.Helper()
	found := false
	for key, all := range r.exponents {
		if key[0] != step {
			continue
		}
		e, found = all[0], true
		for _, other := range all {
			if other != e {
				t.Errorf("before step %d of generation %d the exponents are %v", step, key[1], all)
			}
		}
	}
	if !found {
		t.Fatalf("there was no step %d", step)
	}
	return e
}

// With a low-precision wire type, gradients of any magnitude train as in float32, up to rounding, even if a rank
// dies. All ranks use the same scale, which avoids overflow after the first step.
func TestWire(t *testing.T) {
	p := Sampler{Samples: 90, Batch: 16, Epochs: 4, Seed: 5}
	plain, _ := fit(t, 1, p, 1, nil)
	for _, c := range []struct {
		wire     kernels.Type
		by       float32
		size     int
		kill     int
		from, to int // exponents before the first and the last step
	}{
		{wire: kernels.BFloat16, by: 0x1p60, size: 3},
		{wire: kernels.BFloat16, by: 1, size: 2, kill: 9},
		{wire: kernels.Block8, by: 0x1p60, size: 3},
		{wire: kernels.Block8, by: 0x1p-30, size: 4, kill: 9},
		{wire: kernels.Float16, by: 0x1p-24, size: 2, from: 16, to: 16},
		{wire: kernels.Float16, by: 0x1p-8, size: 4, kill: 9, from: 16, to: 16},
		{wire: kernels.Float16, by: 0x1p30, size: 3, kill: 9, from: 16, to: -18},
		{wire: kernels.Float16, by: 1, size: 1, from: 16, to: 16},
	} {
		t.Run(fmt.Sprintf("%v times %g on %d ranks, one lost at %d", c.wire, c.by, c.size, c.kill), func(t *testing.T) {
			r, errs := send(t, c.size, p, control.Checkpointing{}, c.wire, c.by, c.kill)
			if len(errs) > 0 {
				t.Fatal(errors.Join(errs...))
			}
			near(t, r.ledger, plain, 0.02)
			r.check(t, p)
			sameBits(t, r.weights, c.size)
			last := len(plain.losses) - 1
			first, end := r.exponent(t, 0), r.exponent(t, last)
			if first != c.from || max(end-c.to, c.to-end) > 2 {
				t.Errorf("exponents go from %d to %d, want from %d to about %d", first, end, c.from, c.to)
			}
			for step := range last {
				r.exponent(t, step)
			}
		})
	}
}

// The gradient scale is restored from a checkpoint, even on a different number of ranks.
func TestWireResumes(t *testing.T) {
	p := Sampler{Samples: 90, Batch: 16, Epochs: 1, Seed: 5}
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1}
	before, errs := send(t, 2, p, saves, kernels.Float16, 0x1p20, 0)
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	saves.Resume, p.Epochs = true, 2
	after, errs := send(t, 3, p, saves, kernels.Float16, 0x1p20, 0)
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	if was, is := before.exponent(t, 5), after.exponent(t, 6); is > was || is < was-2 || is >= gradsync.InitialScale().Exponent {
		t.Errorf("the exponent was %d before the last step and is %d after the resume", was, is)
	}
}

// A sum that overflows at every scale is reported as non-finite on all ranks.
func TestWireOverflows(t *testing.T) {
	_, errs := send(t, 2, Sampler{Samples: 32, Batch: 16, Epochs: 1, Seed: 5}, control.Checkpointing{}, kernels.Float16, 0x1p120, 0)
	if len(errs) != 2 {
		t.Fatalf("%v, want an error a rank", errs)
	}
	for _, err := range errs {
		var e *NonFiniteError
		if !errors.As(err, &e) || e.Step != 1 || !strings.Contains(err.Error(), "the sum of gradients in float16") {
			t.Errorf("got %v", err)
		}
	}
}

func TestWireOfOtherTypes(t *testing.T) {
	st := &State{Model: newRegression(1, 1, 1), Optimizer: &heavyBall{}, Rate: Constant(1), Wire: kernels.Int8}
	if err := st.prepare(); err == nil || !strings.Contains(err.Error(), "Wire is int8") {
		t.Errorf("got %v", err)
	}
}
