package op_test

import (
	"math"
	"math/cmplx"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// A pair is a complex number, which is multiplied by e to the i times its angle.
func TestRotary(t *testing.T) {
	const heads, size, n = 2, 6, 17
	x, places := optest.Normal(1, 2, 3, n), optest.Classes(2, 9, 2, 3)
	for _, pairs := range []bool{false, true} {
		o := op.Rotary{Heads: heads, Size: size, Base: 100, Pairs: pairs, Stretch: op.Stretch{Factor: 2}}
		optest.Check(t, o, x, places)
		want := op.View{Shape: x.Shape, Data: slices.Clone(x.Data)}
		for at, place := range places.Data {
			for k := range heads * size / 2 {
				head, pair := want.Data[at*n+k/(size/2)*size:], k%(size/2)
				re, im := &head[pair], &head[pair+size/2]
				if pairs {
					re, im = &head[2*pair], &head[2*pair+1]
				}
				z := complex(float64(*re), float64(*im)) * cmplx.Rect(1, float64(place)/2*math.Pow(100, -2*float64(pair)/size))
				*re, *im = float32(real(z)), float32(imag(z))
			}
		}
		got, err := op.Run(o, x, places)
		if err != nil {
			t.Fatal(err)
		}
		matches(t, op.Name(o), got, want)
	}
}

func TestRotaryRefuses(t *testing.T) {
	in := []op.Shape{{1, 2, 8}, {1, 2}}
	for _, o := range []op.Rotary{
		{Heads: 1, Size: 3},
		{Heads: 3, Size: 4},
		{Heads: 1, Size: 4, Base: -1},
		{Heads: 1, Size: 4, Stretch: op.Stretch{Places: 8, High: 1}},
		{Heads: 1, Size: 4, Stretch: op.Stretch{Factor: 2, Places: 8}},
	} {
		if _, err := o.Shape(in); err == nil {
			t.Errorf("%s takes %v", op.Name(o), in)
		}
	}
}
