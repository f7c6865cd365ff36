package graph

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/nn"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// GlorotUniform returns an initializer that samples uniformly from ±√(6/(in+out)). It suits layers with a symmetric
// activation or none (Glorot and Bengio 2010).
//
// The values depend only on the seed and the parameter's name, so they are the same on every rank and in every run.
// gorgonia's own initializers are seeded from the clock.
func GlorotUniform(seed uint64, name string) G.InitWFn {
	return initializer(nn.GlorotUniform, seed, name)
}

// HeNormal returns an initializer that samples from a normal distribution with standard deviation √(2/in). It suits
// layers followed by a ReLU (He et al. 2015). It is seeded like GlorotUniform.
func HeNormal(seed uint64, name string) G.InitWFn { return initializer(nn.HeNormal, seed, name) }

// Zeros returns an initializer that sets every element to 0, as is usual for biases.
func Zeros() G.InitWFn { return initializer(nn.Zeros, 0, "") }

// Fill returns an initializer that sets every element to x.
func Fill(x float64) G.InitWFn { return initializer(nn.Fill(x), 0, "") }

func initializer(initial nn.Init, seed uint64, name string) G.InitWFn {
	return func(dt tensor.Dtype, shape ...int) any {
		values := make([]float32, tensor.Shape(shape).TotalSize())
		initial(nn.Random(seed, name), shape, values)
		switch dt {
		case tensor.Float32:
			return values
		case tensor.Float64:
			wide := make([]float64, len(values))
			for i, v := range values {
				wide[i] = float64(v)
			}
			return wide
		}
		panic(fmt.Sprintf("initial values of type %v: only float32 and float64 are supported", dt))
	}
}
