package graph

import (
	"fmt"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// exactIntegers is the limit up to which float32 represents every integer. Compiled programs store integers as
// float32.
const exactIntegers = 1 << 24

// isInteger reports whether n has one of the integer types that programs can hold.
func isInteger(n *G.Node) bool {
	t := n.Dtype()
	return t == tensor.Int || t == tensor.Int32 || t == tensor.Int64
}

// convertsIntegers reports whether n is ConvType of integers, which leaves their float32 values as they are.
func convertsIntegers(n *G.Node) bool { return typeOf(n) == "dtConvOp" && isInteger(childrenOf(n)[0]) }

// asFloats returns the elements of v as float32. The result aliases v if possible, and is a copy otherwise.
func asFloats(v G.Value) ([]float32, error) {
	if v.Dtype() == tensor.Float32 {
		return floats(v)
	}
	if t, ok := v.(*tensor.Dense); ok && t.RequiresIterator() {
		v = t.Materialize()
	}
	switch data := v.Data().(type) {
	case []int:
		return fromIntegers(data...)
	case []int32:
		return fromIntegers(data...)
	case []int64:
		return fromIntegers(data...)
	case int:
		return fromIntegers(data)
	case int32:
		return fromIntegers(data)
	case int64:
		return fromIntegers(data)
	}
	return floats(v)
}

func fromIntegers[T int | int32 | int64](whole ...T) ([]float32, error) {
	data := make([]float32, len(whole))
	for i, k := range whole {
		if data[i] = float32(k); T(data[i]) != k {
			return nil, fmt.Errorf("has %d, which float32 can't hold", k)
		}
	}
	return data, nil
}

// valueOver returns a value with n's type and shape that is backed by data. An integer value has separate memory,
// which refresh updates from data. For float32, refresh is nil.
func valueOver(n *G.Node, data []float32) (v G.Value, refresh func()) {
	switch n.Dtype() {
	case tensor.Int:
		return integersOver[int](n.Shape(), data)
	case tensor.Int32:
		return integersOver[int32](n.Shape(), data)
	case tensor.Int64:
		return integersOver[int64](n.Shape(), data)
	}
	return dense(n.Shape(), data), nil
}

func integersOver[T int | int32 | int64](shape tensor.Shape, data []float32) (G.Value, func()) {
	whole := make([]T, len(data))
	refresh := func() {
		for i, v := range data {
			whole[i] = T(v)
		}
	}
	refresh()
	return tensor.New(tensor.WithShape(shape...), tensor.WithBacking(whole)), refresh
}
