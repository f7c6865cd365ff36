package nn

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
)

// An Init is an initializer: it fills to with the initial values of a parameter. The random generator depends only
// on the network's seed and the parameter's name, so the values are the same on every rank and in every run.
type Init func(random *rand.Rand, shape Shape, to []float32)

// Zeros initializes a tensor with zeros. It is the initializer of biases.
func Zeros(_ *rand.Rand, _ Shape, to []float32) { clear(to) }

// Ones initializes a tensor with ones. It is the initializer of normalization weights.
func Ones(_ *rand.Rand, _ Shape, to []float32) { Fill(1)(nil, nil, to) }

// Fill returns an Init that sets every element to x.
func Fill(x float64) Init {
	return func(_ *rand.Rand, _ Shape, to []float32) {
		for i := range to {
			to[i] = float32(x)
		}
	}
}

// HeNormal draws from a normal distribution with standard deviation √(2/fan-in). It suits layers that are followed
// by a ReLU (He et al. 2015). PyTorch calls it kaiming_normal_.
func HeNormal(random *rand.Rand, shape Shape, to []float32) {
	in, _ := Fans(shape)
	Normal(math.Sqrt(2/float64(in)))(random, shape, to)
}

// GlorotUniform draws uniformly from ±√(6/(fan-in + fan-out)). It suits layers with a symmetric activation or none
// (Glorot and Bengio 2010). PyTorch calls it xavier_uniform_.
func GlorotUniform(random *rand.Rand, shape Shape, to []float32) {
	in, out := Fans(shape)
	uniform(math.Sqrt(6/float64(in+out)))(random, shape, to)
}

// uniform returns an Init that draws uniformly from ±limit.
func uniform(limit float64) Init {
	return func(random *rand.Rand, _ Shape, to []float32) {
		for i := range to {
			to[i] = float32((2*random.Float64() - 1) * limit)
		}
	}
}

// Normal returns an Init that draws from a normal distribution with mean 0 and the given standard deviation.
func Normal(deviation float64) Init {
	return func(random *rand.Rand, _ Shape, to []float32) {
		for i := range to {
			to[i] = float32(random.NormFloat64() * deviation)
		}
	}
}

// Fans returns the fan-in and fan-out of a weight. Matrices have shape in × out, and convolution filters have shape
// out × in × height × width.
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

// Random returns the generator for the initial values of the named parameter.
func Random(seed uint64, name string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(name))
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// transposed adapts the initializer to a matrix that is stored as out × in.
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

// or returns the receiver if it is not nil, and the fallback initializer in its argument if it is.
func (initial Init) or(otherwise Init) Init {
	if initial == nil {
		return otherwise
	}
	return initial
}
