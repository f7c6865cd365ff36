// Package onnxtest builds small ONNX models for tests.
package onnxtest

import (
	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Elementwise returns a model that computes y = op(x, constants...). x and y are float32, (rows, width).
func Elementwise(op string, width int, constants ...onnx.Tensor) *onnx.Model {
	shape, in := []onnx.Dim{{Name: "rows"}, {Size: width}}, []string{"x"}
	for _, c := range constants {
		in = append(in, c.Name)
	}
	m := &onnx.Model{
		Name:    "m",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: shape}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: shape}},
		Tensors: constants,
	}
	onnxbuild.Into(&m.Nodes).Named("op").Add(op, "y", in)
	return m
}
