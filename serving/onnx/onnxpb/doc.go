// Package onnxpb (implementation detail) contains the ONNX protocol buffer messages, generated from onnx.proto.
package onnxpb

//go:generate go run ../../../internal/tools/protogen onnx.proto
