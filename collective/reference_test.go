package collective_test

import (
	"bytes"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
)

// This file holds the reference implementations. Each input element is a function of the rank and the index, so any
// rank can compute the expected result in float64. All types represent the values exactly.

var allTypes = []kernels.Type{
	kernels.Float32, kernels.Float64, kernels.Float16, kernels.BFloat16,
	kernels.Int8, kernels.Int32, kernels.Int64, kernels.Uint8,
}

var allOps = []kernels.Op{kernels.Sum, kernels.Product, kernels.Min, kernels.Max, kernels.Average}

// period is the number of elements after which input repeats. It is prime so that a misplaced piece of a vector
// cannot look correct.
const period = 509

// input returns element i of a rank's vector. Products are always powers of two.
func input(op kernels.Op, rank, i int) float64 {
	h := uint32(rank*7919+i%period)*2654435761 + uint32(rank)
	if op == kernels.Product {
		return float64(1 + h>>20&1)
	}
	return float64(h >> 20 % 11)
}

// reduced returns element i of the reduction over n ranks.
func reduced(op kernels.Op, n, i int) float64 {
	v := input(op, 0, i)
	for r := 1; r < n; r++ {
		x := input(op, r, i)
		switch op {
		case kernels.Sum, kernels.Average:
			v += x
		case kernels.Product:
			v *= x
		case kernels.Min:
			v = min(v, x)
		case kernels.Max:
			v = max(v, x)
		}
	}
	if op == kernels.Average {
		v /= float64(n)
	}
	return v
}

// vector returns a vector of type t with elements f(i). f must have the same period as input.
func vector(t kernels.Type, n int, f func(i int) float64) kernels.Vector {
	v := numbered(t, min(n, period), f)
	if n <= period {
		return v
	}
	all := make([]byte, n*t.Size())
	for done := copy(all, v.Bytes); done < len(all); {
		done += copy(all[done:], all[:done])
	}
	return kernels.Vector{Type: t, Bytes: all}
}

// joined concatenates vectors of type t.
func joined(t kernels.Type, parts int, part func(i int) kernels.Vector) kernels.Vector {
	all := kernels.Vector{Type: t}
	for i := range parts {
		all.Bytes = append(all.Bytes, part(i).Bytes...)
	}
	return all
}

// numbered returns a vector of type t with elements f(i), for any f.
func numbered(t kernels.Type, n int, f func(i int) float64) kernels.Vector {
	switch t {
	case kernels.Float32:
		return made(n, func(i int) float32 { return float32(f(i)) })
	case kernels.Float64:
		return made(n, f)
	case kernels.Float16:
		return made(n, func(i int) kernels.F16 { return kernels.ToF16(float32(f(i))) })
	case kernels.BFloat16:
		return made(n, func(i int) kernels.BF16 { return kernels.ToBF16(float32(f(i))) })
	case kernels.Int8:
		return made(n, func(i int) int8 { return int8(int64(f(i))) })
	case kernels.Int32:
		return made(n, func(i int) int32 { return int32(f(i)) })
	case kernels.Int64:
		return made(n, func(i int) int64 { return int64(f(i)) })
	case kernels.Block8: // all values within a block are equal
		x := make([]float32, n*numbers)
		for i := range x {
			x[i] = float32(f(i / numbers))
		}
		v := kernels.Vector{Type: t, Bytes: make([]byte, t.Bytes(len(x)))}
		kernels.Convert(v, kernels.Of(x))
		return v
	default:
		return made(n, func(i int) uint8 { return uint8(int64(f(i))) })
	}
}

// numbers is the number of values in one Block8 element.
const numbers = 31

func made[T kernels.Element](n int, f func(i int) T) kernels.Vector {
	x := make([]T, n)
	for i := range x {
		x[i] = f(i)
	}
	return kernels.Of(x)
}

// at formats element i.
func at(v kernels.Vector, i int) string {
	switch e := v.Slice(i, i+1); v.Type {
	case kernels.Float32:
		return fmt.Sprint(kernels.As[float32](e)[0])
	case kernels.Float64:
		return fmt.Sprint(kernels.As[float64](e)[0])
	case kernels.Float16:
		return fmt.Sprint(kernels.As[kernels.F16](e)[0].Float32())
	case kernels.BFloat16:
		return fmt.Sprint(kernels.As[kernels.BF16](e)[0].Float32())
	case kernels.Int8:
		return fmt.Sprint(kernels.As[int8](e)[0])
	case kernels.Int32:
		return fmt.Sprint(kernels.As[int32](e)[0])
	case kernels.Int64:
		return fmt.Sprint(kernels.As[int64](e)[0])
	case kernels.Block8:
		x := make([]float32, numbers)
		kernels.Convert(kernels.Of(x), e)
		return fmt.Sprint(x)
	default:
		return fmt.Sprint(kernels.As[uint8](e)[0])
	}
}

// differs returns an error that describes the first difference between got and want, or nil.
func differs(got, want kernels.Vector) error {
	if got.Len() != want.Len() {
		return fmt.Errorf("%d elements, want %d", got.Len(), want.Len())
	}
	if bytes.Equal(got.Bytes, want.Bytes) {
		return nil
	}
	size := got.Type.Size()
	for i := range got.Bytes {
		if got.Bytes[i] != want.Bytes[i] {
			return fmt.Errorf("x[%d] = %s, want %s", i/size, at(got, i/size), at(want, i/size))
		}
	}
	return nil
}

// hostile returns float32 values whose sum depends on the order of addition.
func hostile(rank, i int) float32 {
	h := uint64(rank*1_000_003+i)*0x9e3779b97f4a7c15 + 1
	h ^= h >> 29
	return float32(math.Ldexp(float64(int64(h>>11))/(1<<52)-1, int(h%40)-20))
}
