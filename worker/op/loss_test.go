package op_test

import (
	"math"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

func TestLosses(t *testing.T) {
	for _, s := range []op.Shape{{4, 3}, {1, 5}, {3, 2, 4}, {2, 3, 2, 3}} {
		logits, labels := optest.Normal(1, s...), optest.Uniform(2, 0, 1, s...)
		classes := optest.Classes(3, s[len(s)-1], s[:len(s)-1]...)
		optest.Check(t, op.CrossEntropy{}, logits, labels)
		optest.Check(t, op.SquaredError{}, logits, labels)
		optest.Check(t, op.CrossEntropyIndex{}, logits, classes)
		classes.Data[len(classes.Data)-1] = -100
		optest.Check(t, op.CrossEntropyIndex{}, logits, classes)

		// Class numbers and the same labels one-hot are one loss.
		classes = optest.Classes(4, s[len(s)-1], s[:len(s)-1]...)
		clear(labels.Data)
		for i, k := range classes.Data {
			labels.Data[i*s[len(s)-1]+int(k)] = 1
		}
		given := optest.Normal(5, s[0])
		a, ga := optest.Gradients(t, op.CrossEntropy{}, given, logits, labels)
		b, gb := optest.Gradients(t, op.CrossEntropyIndex{}, given, logits, classes)
		near(t, a.Data, b.Data)
		near(t, ga[0].Data, gb[0].Data)
	}
}

func TestLinear(t *testing.T) {
	x, w, b := optest.Normal(1, 5, 4), optest.Normal(2, 4, 3), optest.Normal(3, 3)
	optest.Check(t, op.Linear{}, x, w)
	optest.Check(t, op.Linear{Bias: true}, x, w, b)
	optest.Check(t, op.Linear{Bias: true}, optest.Normal(1, 2, 3, 4), w, b)
	optest.Check(t, op.ReLU{}, optest.Spread(4, 5, 7))
}

// The loss of padding counts nothing, and what its logits are must not matter.
func TestPaddingHasNoGradient(t *testing.T) {
	nan := float32(math.NaN())
	for o, labels := range map[op.Op]op.View{
		op.CrossEntropy{}:      optest.Uniform(2, 0, 1, 2, 3),
		op.CrossEntropyIndex{}: optest.Classes(2, 3, 2),
		op.SquaredError{}:      optest.Normal(2, 2, 3),
	} {
		logits := optest.Normal(1, 2, 3)
		copy(logits.Data[3:], []float32{nan, float32(math.Inf(1)), nan})
		given := op.View{Shape: op.Shape{2}, Data: []float32{1, 0}}
		_, grads := optest.Gradients(t, o, given, logits, labels)
		for i, g := range grads[0].Data {
			if i < 3 && (g == 0 || g != g) || i >= 3 && math.Float32bits(g) != 0 {
				t.Errorf("%s: gradient %d = %v, want something in the first row and 0 in the second", op.Name(o), i, g)
			}
		}
	}
}

func TestLabelsOutOfRange(t *testing.T) {
	for _, label := range []float32{3, 0.5, float32(math.NaN())} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("label %v of 3 classes was taken", label)
				}
			}()
			op.Run(op.CrossEntropyIndex{}, optest.Normal(1, 1, 3), op.View{Shape: op.Shape{1}, Data: []float32{label}})
		}()
	}
}

func near(t *testing.T, got, want []float32) {
	t.Helper()
	for i, w := range want {
		if !approx.Close(got[i], w, 1e-6) {
			t.Fatalf("number %d is %v, want %v", i, got[i], w)
		}
	}
}
