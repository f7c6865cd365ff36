package nn

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
)

// Init fills in a parameter's initial values. The numbers that it draws depend on the
// network's seed and the parameter's name only: they are the same on every rank and in every
// run.
type Init func(random *rand.Rand, shape Shape, to []float32)

// Zeros starts with zeros, as biases do.
func Zeros(_ *rand.Rand, _ Shape, to []float32) { clear(to) }

// Ones starts with ones, as gains do.
func Ones(_ *rand.Rand, _ Shape, to []float32) { Fill(1)(nil, nil, to) }

// Fill starts with one value everywhere.
func Fill(x float64) Init {
	return func(_ *rand.Rand, _ Shape, to []float32) {
		for i := range to {
			to[i] = float32(x)
		}
	}
}

// HeNormal draws from a normal distribution of deviation √(2/in), for layers that end in a
// ReLU (He et al. 2015).
func HeNormal(random *rand.Rand, shape Shape, to []float32) {
	in, _ := Fans(shape)
	Normal(math.Sqrt(2/float64(in)))(random, shape, to)
}

// GlorotUniform draws from ±√(6/(in+out)), for layers without or with a symmetric activation
// (Glorot and Bengio 2010).
func GlorotUniform(random *rand.Rand, shape Shape, to []float32) {
	in, out := Fans(shape)
	uniform(math.Sqrt(6/float64(in+out)))(random, shape, to)
}

// uniform draws from ±limit.
func uniform(limit float64) Init {
	return func(random *rand.Rand, _ Shape, to []float32) {
		for i := range to {
			to[i] = float32((2*random.Float64() - 1) * limit)
		}
	}
}

// Normal draws from a normal distribution of the given deviation.
func Normal(deviation float64) Init {
	return func(random *rand.Rand, _ Shape, to []float32) {
		for i := range to {
			to[i] = float32(random.NormFloat64() * deviation)
		}
	}
}

// Fans counts the connections of one unit. Matrices are in × out, filters are out × in ×
// height × width.
func Fans(shape Shape) (in, out int) {
	switch len(shape) {
	case 0:
		return 1, 1
	case 1:
		return shape[0], shape[0]
	case 2:
		return shape[0], shape[1]
	}
	field := shape[2:].Size()
	return shape[1] * field, shape[0] * field
}

// Random is what the initial values of a parameter are drawn from.
func Random(seed uint64, name string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(name))
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// transposed is initial for a matrix that is out × in.
func (initial Init) transposed() Init {
	return func(random *rand.Rand, shape Shape, to []float32) {
		out, in := shape[0], shape[1]
		plain := make([]float32, len(to))
		initial(random, Shape{in, out}, plain)
		for i, x := range plain {
			to[i%out*in+i/out] = x
		}
	}
}

// or is initial, or what stands in for one that was not given.
func (initial Init) or(otherwise Init) Init {
	if initial == nil {
		return otherwise
	}
	return initial
}
