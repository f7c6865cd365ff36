package optimizer

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// After Relocate an optimizer keeps its moments in the new memory, where other ranks of the host read them.
func TestRelocatedMomentsAreUpdated(t *testing.T) {
	for name, o := range optimizers {
		t.Run(name, func(t *testing.T) {
			stays, moves := o.make(), o.make()
			x, y := numbers(1), numbers(1)
			params, movedParams := x.tensors(), y.tensors()
			want, err := stays.Init(params)
			if err != nil {
				t.Fatal(err)
			}
			got, err := moves.Init(movedParams)
			if err != nil {
				t.Fatal(err)
			}
			err = moves.(worker.Relocatable).Relocate(func(old []float32) []float32 {
				moved := slices.Clone(old)
				i := slices.IndexFunc(got, func(m worker.Tensor) bool { return m.Data.Type == kernels.Float32 && &floats(m)[0] == &old[0] })
				got[i].Data = kernels.Of(moved)
				for j := range old {
					old[j] = float32(math.NaN())
				}
				return moved
			})
			for step := range 3 {
				x, y := numbers(2+step), numbers(2+step)
				err = errors.Join(err, stays.Step(0.05, params, x.tensors()), moves.Step(0.05, movedParams, y.tensors()))
			}
			if err != nil {
				t.Fatal(err)
			}
			same(t, movedParams, params)
			same(t, got, want)
		})
	}
}

// A newcomer that receives parameters and state continues exactly as the others.
func TestStateTravels(t *testing.T) {
	for name, o := range optimizers {
		t.Run(name, func(t *testing.T) {
			x := numbers(1)
			old, params := o.make(), x.tensors()
			state, err := old.Init(params)
			if err != nil {
				t.Fatal(err)
			}
			fresh, copied := o.make(), x.tensors()
			received, err := fresh.Init(copied)
			if err != nil {
				t.Fatal(err)
			}
			train := func(o worker.Optimizer, params []worker.Tensor, steps int, x numbers) {
				for step := range steps {
					if err := o.Step(0.05/float64(step+1), params, x.tensors()); err != nil {
						t.Fatal(err)
					}
				}
			}
			train(old, params, 7, 3)
			move(t, copied, params)
			move(t, received, state)
			train(old, params, 5, 4)
			train(fresh, copied, 5, 4)
			same(t, copied, params)
			same(t, received, state)
		})
	}
}

func move(t *testing.T, to, from []worker.Tensor) {
	t.Helper()
	if len(to) != len(from) {
		t.Fatalf("%d tensors, want %d", len(to), len(from))
	}
	for i := range from {
		if to[i].Name != from[i].Name || to[i].Data.Type != from[i].Data.Type || to[i].Data.Len() != from[i].Data.Len() {
			t.Fatalf("tensor %d is %s, want %s", i, to[i].Name, from[i].Name)
		}
		copy(to[i].Data.Bytes, from[i].Data.Bytes)
	}
}

func same(t *testing.T, got, want []worker.Tensor) {
	t.Helper()
	for i := range want {
		if !slices.Equal(got[i].Data.Bytes, want[i].Data.Bytes) {
			t.Errorf("%s is %x, want %x", want[i].Name, got[i].Data.Bytes, want[i].Data.Bytes)
		}
	}
}

// What is excluded moves as if there were no decay, and the rest as if nothing were.
func TestExclude(t *testing.T) {
	for name, pair := range map[string][3]worker.Fused{
		"sgd":     {&SGD{WeightDecay: 0.5, Exclude: Vectors}, &SGD{WeightDecay: 0.5}, &SGD{}},
		"adam":    {&Adam{WeightDecay: 0.5, Exclude: Vectors}, &Adam{WeightDecay: 0.5}, &Adam{}},
		"adamw":   {&AdamW{WeightDecay: 0.5, Exclude: Vectors}, &AdamW{WeightDecay: 0.5}, &AdamW{WeightDecay: 1e-30}},
		"rmsprop": {&RMSProp{WeightDecay: 0.5, Exclude: Vectors}, &RMSProp{WeightDecay: 0.5}, &RMSProp{}},
		"adagrad": {&AdaGrad{WeightDecay: 0.5, Exclude: Vectors}, &AdaGrad{WeightDecay: 0.5}, &AdaGrad{}},
		"lamb":    {&LAMB{WeightDecay: 0.5, Exclude: Vectors}, &LAMB{WeightDecay: 0.5}, nil},
		"lars":    {&LARS{WeightDecay: 0.5, Exclude: Vectors}, &LARS{WeightDecay: 0.5}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var after [3][]worker.Tensor
			for i, o := range pair {
				if o == nil {
					continue
				}
				x := numbers(1)
				after[i] = x.tensors()
				if _, err := o.Init(after[i]); err != nil {
					t.Fatal(err)
				}
				for range 3 {
					if err := o.Step(0.1, after[i], x.tensors()); err != nil {
						t.Fatal(err)
					}
				}
			}
			same(t, after[0][:1], after[1][:1])
			if slices.Equal(after[0][1].Data.Bytes, after[1][1].Data.Bytes) {
				t.Error("the bias was not excluded")
			}
			if after[2] != nil {
				same(t, after[0][1:], after[2][1:])
			}
		})
	}
}

// A tensor of zeros has no norm: it moves all the same.
func TestTrustOfZeros(t *testing.T) {
	for name, o := range map[string]worker.Fused{"lamb": &LAMB{}, "lars": &LARS{}} {
		x := numbers(1)
		params, grads := x.tensors(), x.tensors()
		clear(params[0].Data.Bytes)
		clear(grads[1].Data.Bytes)
		before := slices.Clone(floats(params[1]))
		if _, err := o.Init(params); err != nil {
			t.Fatal(err)
		}
		if err := o.Step(0.1, params, grads); err != nil {
			t.Fatal(err)
		}
		if p := floats(params[0])[0]; p == 0 || p != p {
			t.Errorf("%s: a zero moved to %v", name, p)
		}
		if p := floats(params[1]); !slices.Equal(p, before) {
			t.Errorf("%s: without a gradient %v became %v", name, before, p)
		}
	}
}

func TestStepsAllocateNothing(t *testing.T) {
	for name, o := range optimizers {
		x := numbers(1)
		params, grads, optimizer := x.tensors(), x.tensors(), o.make()
		if _, err := optimizer.Init(params); err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(10, func() {
			if err := optimizer.StepScaled(o.rate, 0.5, params, grads); err != nil {
				t.Error(err)
			}
		}); n > 0 {
			t.Errorf("%s: a step allocates %v times", name, n)
		}
	}
}

func TestRefuses(t *testing.T) {
	for want, o := range map[string]worker.Fused{
		"optimizer.SGD: Momentum is -1: want a number that is not negative":   &SGD{Momentum: -1},
		"optimizer.Adam: Beta1 is 1: want at least 0 and less than 1":         &Adam{Beta1: 1},
		"optimizer.AdamW: Beta2 is 1.5":                                       &AdamW{Beta2: 1.5},
		"optimizer.LAMB: Epsilon is -1":                                       &LAMB{Epsilon: -1},
		"optimizer.LARS: Trust is -1":                                         &LARS{Trust: -1},
		"optimizer.RMSProp: Alpha is 2":                                       &RMSProp{Alpha: 2},
		"optimizer.AdaGrad: Initial is -1":                                    &AdaGrad{Initial: -1},
		"optimizer.Muon: Steps is 100":                                        &Muon{Steps: 100},
		"optimizer.Muon: AdjustRate is 3":                                     &Muon{AdjustRate: 3},
		"optimizer.Muon: Coefficients are [1 NaN 0]":                          &Muon{Coefficients: [3]float64{1, math.NaN()}},
		"optimizer.Muon: optimizer.AdamW: Beta1 is 2":                         &Muon{Hidden: always, AdamW: AdamW{Beta1: 2}},
		"whether w is a hidden layer's weight: set Muon.Hidden":               &Muon{},
		"optimizer.Muon: Init was called twice":                               twice(t, &Muon{Hidden: always}),
		"optimizer.SGD: Init was called twice":                                twice(t, &SGD{}),
		"optimizer.AdamW: Init was called twice: every worker.State needs an": twice(t, &AdamW{}),
	} {
		x := numbers(1)
		if _, err := o.Init(x.tensors()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Init = %v, want %q", err, want)
		}
	}
	x := numbers(1)
	if err := (&Adam{}).Step(1, x.tensors(), x.tensors()); err == nil || !strings.Contains(err.Error(), "before Init") {
		t.Errorf("a step before Init = %v", err)
	}
	o, params := &SGD{}, x.tensors()
	if _, err := o.Init(params); err != nil {
		t.Fatal(err)
	}
	if err := o.Step(1, params, x.tensors()[:2]); err == nil || !strings.Contains(err.Error(), "3 parameters and 2 gradients after an Init with 3") {
		t.Errorf("a step with too few gradients = %v", err)
	}
}

func twice(t *testing.T, o worker.Fused) worker.Fused {
	t.Helper()
	x := numbers(1)
	if _, err := o.Init(x.tensors()); err != nil {
		t.Fatal(err)
	}
	return o
}
