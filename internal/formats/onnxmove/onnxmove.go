// Package onnxmove parses an ONNX file by moving its weights out of the file's memory, so that loading a model takes
// little more memory than the model.
package onnxmove

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Field numbers in onnx.proto.
const (
	modelGraph       = 7
	graphInitializer = 5
	tensorDims       = 1
	tensorRawData    = 9
)

// minMoved is the size from which an initializer is moved.
const minMoved = 64 << 10

// Parse is like onnx.Parse, but destroys the contents of file.
func Parse(file []byte) (*onnx.Model, error) {
	if err := ram.CheckAddressSpace(int64(len(file))); err != nil {
		return nil, fmt.Errorf("loading the model %w: allow more memory", err)
	}
	// onnx.Parse gets the file without the data of the large initializers. A further dimension of 0 keeps them valid.
	var raw [][]byte // for each initializer; nil if it stays in the file
	outline := rewrite(file, modelGraph, func(graph []byte) []byte {
		return rewrite(graph, graphInitializer, func(tensor []byte) []byte {
			var data []byte
			empty := rewrite(tensor, tensorRawData, func(field []byte) []byte { data = field; return nil })
			if len(data) < minMoved {
				raw = append(raw, nil)
				return tensor
			}
			raw = append(raw, data)
			return protowire.AppendVarint(protowire.AppendTag(empty, tensorDims, protowire.VarintType), 0)
		})
	})
	m, err := onnx.Parse(outline)
	if err != nil {
		return nil, err
	}
	for i, data := range raw {
		if t := &m.Tensors[i]; data != nil {
			t.Shape, t.Data = t.Shape[:len(t.Shape)-1], bytes.Clone(data)
			ram.Discard(data)
		}
	}
	if err := m.Check(); err != nil {
		return nil, fmt.Errorf("model %s: %w", m.Name, err)
	}
	return m, nil
}

// rewrite returns a copy of a protobuf message in which f has replaced each length-delimited field of the given number.
// A malformed rest is copied as it is, for the parser to report.
func rewrite(message []byte, field protowire.Number, f func([]byte) []byte) (out []byte) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return append(out, message...)
		}
		if number == field && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tag:])
			out = protowire.AppendBytes(append(out, message[:tag]...), f(value))
		} else {
			out = append(out, message[:size]...)
		}
		message = message[size:]
	}
	return out
}
