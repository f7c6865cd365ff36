package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// integer returns the named integer attribute of node n, or the given default if it is absent.
func integer(n *onnx.Node, name string, otherwise int) int {
	if v, ok := n.Attribute(name).(int64); ok {
		return int(v)
	}
	return otherwise
}

func float(n *onnx.Node, name string, otherwise float32) float32 {
	if v, ok := n.Attribute(name).(float32); ok {
		return v
	}
	return otherwise
}

func text(n *onnx.Node, name, otherwise string) string {
	if v, ok := n.Attribute(name).(string); ok {
		return v
	}
	return otherwise
}

func integers(n *onnx.Node, name string) []int {
	list, ok := n.Attribute(name).([]int64)
	if !ok {
		return nil
	}
	out := make([]int, len(list))
	for i, v := range list {
		out[i] = int(v)
	}
	return out
}

// listOr returns a list of integers that node n takes either as the named attribute (in older opsets) or as operand
// i. It returns nil if both are absent.
func (g *graph) listOr(n *onnx.Node, name string, i int) ([]int, error) {
	if list := integers(n, name); list != nil || !has(n, i) {
		return list, nil
	}
	return g.list(n, i)
}

// axis validates and normalizes an axis of a tensor with dims dimensions. A negative axis counts from the end.
func axis(a, dims int) (int, error) {
	if a < -dims || a >= dims {
		return 0, fmt.Errorf("axis %d is out of range for a tensor with %d dimensions", a, dims)
	}
	return (a + dims) % dims, nil
}

// axesOf validates and normalizes a list of distinct axes of a tensor with dims dimensions.
func axesOf(list []int, dims int) ([]int, error) {
	out, seen := make([]int, len(list)), make(map[int]bool)
	for i, a := range list {
		var err error
		if out[i], err = axis(a, dims); err != nil {
			return nil, err
		}
		if seen[out[i]] {
			return nil, fmt.Errorf("axes %v contain a duplicate", list)
		}
		seen[out[i]] = true
	}
	return out, nil
}
