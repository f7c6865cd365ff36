package dist

import (
	"math"
	"reflect"

	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// sketchTolerance is the relative difference up to which two ranks' summaries of a tensor count as equal, to allow
// for rounding on different CPUs.
const sketchTolerance = 1e-4

// sketch summarizes a tensor by its norm and its product with a fixed pseudo-random vector.
type sketch struct {
	Name             string
	Gradient         bool // the tensor is a weight's gradient, not the value of a node
	Projection, Norm float64
}

func sketchOf[T float32 | float64](name string, gradient bool, values []T) sketch {
	s := sketch{Name: name, Gradient: gradient}
	for i, value := range values {
		if x := float64(value); !math.IsNaN(x) && !math.IsInf(x, 0) {
			s.Projection += x * float64(int64(mix(uint64(i)))) / math.MaxInt64
			s.Norm += x * x
		}
	}
	if s.Norm = math.Sqrt(s.Norm); math.IsInf(s.Norm, 0) {
		s.Projection, s.Norm = 0, 0 // JSON has no infinity
	}
	return s
}

func sketchVector(name string, gradient bool, v kernels.Vector) sketch {
	if v.Type == kernels.Float32 {
		return sketchOf(name, gradient, kernels.As[float32](v))
	}
	return sketchOf(name, gradient, kernels.As[float64](v))
}

// sketchValue returns a compact summary of a gorgonia node's value, for comparison between ranks. The value may be
// a tensor view, and may hold integers.
func sketchValue(name string, v G.Value) sketch {
	if view, ok := v.(tensor.View); ok && view.IsMaterializable() {
		v = view.Materialize()
	}
	if data := vector(v); data.Len() > 0 {
		return sketchVector(name, false, data)
	}
	var values []float64
	add := func(x reflect.Value) {
		if x.CanInt() {
			values = append(values, float64(x.Int()))
		} else if x.CanUint() {
			values = append(values, float64(x.Uint()))
		}
	}
	if data := reflect.ValueOf(v.Data()); data.Kind() == reflect.Slice {
		for _, x := range data.Seq2() {
			add(x)
		}
	} else {
		add(data)
	}
	return sketchOf(name, false, values)
}

func (s sketch) near(other sketch) bool {
	bound := sketchTolerance * max(s.Norm, other.Norm)
	return math.Abs(s.Projection-other.Projection) <= bound && math.Abs(s.Norm-other.Norm) <= bound
}
