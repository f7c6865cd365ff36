// Package inside gives access to state that gorgonia does not export, such as a solver's moments, so that
// it can be sent to other ranks and saved in checkpoints.
//
// It is written for gorgonia v0.9.18, and returns an error for a struct that looks different.
package inside

import (
	"fmt"
	"reflect"
	"unsafe"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// field returns a settable field of the struct v. A nil want accepts any type.
func field(v reflect.Value, name string, want reflect.Type) (reflect.Value, error) {
	f := v.FieldByName(name)
	if !f.IsValid() || want != nil && f.Type() != want {
		return f, fmt.Errorf("%v has no field %s of the known type: gorgonia's version is not the one that gorun requires", v.Type(), name)
	}
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem(), nil
}

// DrawDropout makes a Dropout operator take its random numbers, in [0, 1), from draw instead of from a
// generator that was seeded by the clock. It reports whether op is such an operator.
func DrawDropout(op G.Op, draw func() float64) bool {
	if fmt.Sprintf("%T", op) != "*gorgonia.dropoutOp" {
		return false
	}
	f, err := field(reflect.ValueOf(op).Elem(), "rndGen", nil)
	if err != nil {
		return false
	}
	f.Set(reflect.ValueOf(draw))
	return true
}

// Floats returns the memory of a float32 or float64 value, without copying it. The result for the other type is
// nil. For a value of any other type, both results are nil.
func Floats(v G.Value) ([]float32, []float64) {
	switch v := v.(type) {
	case *G.F32:
		return unsafe.Slice((*float32)(v), 1), nil
	case *G.F64:
		return nil, unsafe.Slice((*float64)(v), 1)
	case *tensor.Dense:
		switch {
		case v == nil:
		case v.Dtype() == tensor.Float32:
			return v.Float32s(), nil
		case v.Dtype() == tensor.Float64:
			return nil, v.Float64s()
		}
	}
	return nil, nil
}
