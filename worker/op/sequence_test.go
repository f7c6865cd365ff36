package op_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

func TestActivations(t *testing.T) {
	x := optest.Normal(1, 3, 21)
	for _, o := range []op.Op{op.Tanh{}, op.Sigmoid{}, op.SiLU{}, op.GELU{}, op.GELU{Tanh: true}, op.Softmax{}, op.Scale{By: -1.5}} {
		optest.Check(t, o, x)
	}
	optest.Check(t, op.ReLU{}, optest.Spread(2, 3, 21))
	optest.Check(t, op.Mul{}, x, optest.Normal(3, 3, 21))
}

func TestAdd(t *testing.T) {
	a := optest.Normal(1, 3, 4, 5)
	optest.Check(t, op.Add{}, a, optest.Normal(2, 3, 4, 5))
	optest.Check(t, op.Add{}, a, optest.Normal(3, 4, 5))
	optest.Check(t, op.Add{}, a, optest.Normal(4, 5))
}

func TestNorms(t *testing.T) {
	x, gain, offset := optest.Normal(1, 2, 3, 19), optest.Normal(2, 19), optest.Normal(3, 19)
	optest.Check(t, op.LayerNorm{}, x, gain, offset)
	optest.Check(t, op.RMSNorm{Eps: 0.01}, x, gain)
}

// TestNormOfALargeMean has to keep what is small beside the mean.
func TestNormOfALargeMean(t *testing.T) {
	x := optest.Uniform(1, 1000, 1001, 2, 64)
	ones, zeros := optest.Uniform(2, 1, 1, 64), optest.Uniform(3, 0, 0, 64)
	y, err := op.Run(op.LayerNorm{}, x, ones, zeros)
	if err != nil {
		t.Fatal(err)
	}
	sum, squares := 0.0, 0.0
	for _, v := range y.Data[:64] {
		sum += float64(v)
		squares += float64(v) * float64(v)
	}
	if !approx.Equal(sum/64, 0, 1e-3) || !approx.Equal(squares/64, 1, 1e-3) {
		t.Errorf("a row has mean %g and mean square %g, want 0 and 1", sum/64, squares/64)
	}
}

func TestEmbedding(t *testing.T) {
	table := optest.Normal(1, 6, 4)
	optest.Check(t, op.Embedding{}, table, optest.Classes(2, 6, 5))
	optest.Check(t, op.Embedding{}, table, optest.Classes(3, 6, 2, 3))
	for _, id := range []float32{-1, 6, 0.5, float32(math.NaN()), 1e20} {
		func() {
			defer func() {
				if said := fmt.Sprint(recover()); !strings.Contains(said, "from 0 to 5") {
					t.Errorf("id %g: panicked with %q, want the ids that there are", id, said)
				}
			}()
			_, _ = op.Run(op.Embedding{}, table, op.View{Shape: op.Shape{1}, Data: []float32{id}})
		}()
	}
}

// A sparse gradient has a row for each id, which add up to the table's gradient.
func TestSparseEmbedding(t *testing.T) {
	ids := optest.Classes(3, 6, 2, 3)
	given := optest.Normal(4, 2, 3, 4)
	shapes := []op.Shape{{6, 4}, ids.Shape}
	var grads [2]op.View
	for i, o := range []op.Embedding{{}, {Sparse: true}} {
		var err error
		if grads[i], err = op.Run(o.Backward(shapes).Steps[0].Op, ids, given); err != nil {
			t.Fatal(err)
		}
	}
	if !grads[1].Shape.Equal(op.Shape{6, 5}) {
		t.Fatalf("rows have shape %v, want 6×5", grads[1].Shape)
	}
	sum := make([]float32, 6*4)
	for row := range 6 {
		packed := grads[1].Data[row*5:][:5]
		if packed[0] != ids.Data[row] {
			t.Errorf("row %d is for %g, want %g", row, packed[0], ids.Data[row])
		}
		for k, v := range packed[1:] {
			sum[int(packed[0])*4+k] += v
		}
	}
	if !slices.Equal(sum, grads[0].Data) {
		t.Errorf("the rows add up to %v, want %v", sum, grads[0].Data)
	}
}

func TestSumBefore(t *testing.T) {
	x := op.View{Shape: op.Shape{2, 3}, Data: []float32{1, 2, 4, 8, 16, 32}}
	for o, want := range map[op.SumBefore][]float32{{}: {0, 1, 3, 0, 8, 24}, {Reverse: true}: {6, 4, 0, 48, 32, 0}} {
		if got, err := op.Run(o, x); err != nil || !slices.Equal(got.Data, want) {
			t.Errorf("%+v gives %v, %v; want %v", o, got.Data, err, want)
		}
		optest.Check(t, o, optest.Normal(1, 2, 3, 5))
	}
}
