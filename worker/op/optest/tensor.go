package optest

import (
	"math/rand/v2"

	"github.com/gorun-ml/gorun/worker/op"
)

// Normal returns a tensor of standard normal values, determined by seed.
func Normal(seed uint64, shape ...int) op.View {
	r := rand.New(rand.NewPCG(seed, 0))
	return fill(shape, func() float32 { return float32(r.NormFloat64()) })
}

// Uniform returns a tensor of values that are uniformly distributed between lo and hi.
func Uniform(seed uint64, lo, hi float32, shape ...int) op.View {
	r := rand.New(rand.NewPCG(seed, 1))
	return fill(shape, func() float32 { return lo + (hi-lo)*r.Float32() })
}

// Spread returns a tensor of shuffled values that are 1/4 apart and at least 1/8 from 0. Use it for operators that
// take a maximum or are not differentiable at 0.
func Spread(seed uint64, shape ...int) op.View {
	r := rand.New(rand.NewPCG(seed, 2))
	n := op.Shape(shape).Size()
	order := r.Perm(n)
	return fill(shape, func() float32 {
		k := order[0]
		order = order[1:]
		return float32(k-n/2)/4 + 1.0/8
	})
}

// Classes returns a tensor of random integers from 0 to n - 1.
func Classes(seed uint64, n int, shape ...int) op.View {
	r := rand.New(rand.NewPCG(seed, 3))
	return fill(shape, func() float32 { return float32(r.IntN(n)) })
}

func fill(shape []int, next func() float32) op.View {
	v := op.View{Shape: shape, Data: make([]float32, op.Shape(shape).Size())}
	for i := range v.Data {
		v.Data[i] = next()
	}
	return v
}
