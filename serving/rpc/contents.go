package rpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

const (
	maxInputs = 64
	// maxElements prevents overflow in size calculations. Memory is limited by the message size.
	maxElements = 1 << 32
)

// tensors returns the inputs of a request.
func tensors(r *pb.ModelInferRequest) ([]serving.Tensor, error) {
	raw := r.RawInputContents
	switch n := len(r.Inputs); {
	case n == 0:
		return nil, errors.New("the request has no inputs")
	case n > maxInputs || len(r.Outputs) > maxInputs:
		return nil, fmt.Errorf("%d inputs and %d outputs: at most %d are allowed", n, len(r.Outputs), maxInputs)
	case len(raw) > 0 && len(raw) != n:
		return nil, fmt.Errorf("%d raw inputs for %d inputs", len(raw), n)
	}
	in := make([]serving.Tensor, len(r.Inputs))
	for i, t := range r.Inputs {
		var err error
		if len(raw) > 0 {
			if t.Contents != nil {
				return nil, fmt.Errorf("input %s: cannot have contents in a request with raw inputs", t.Name)
			}
			in[i], err = tensor(t, raw[i])
		} else {
			var data []byte
			if data, err = numbers(serving.Type(t.Datatype), t.Contents); err == nil {
				in[i], err = tensor(t, data)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("input %s: %w", t.Name, err)
		}
	}
	return in, nil
}

// tensor combines the name, type and shape of the gRPC input t with its raw data. It returns an error if the size
// of the data does not match.
func tensor(t *pb.ModelInferRequest_InferInputTensor, data []byte) (serving.Tensor, error) {
	out := serving.Tensor{Name: t.Name, Type: serving.Type(t.Datatype), Data: data}
	if out.Type.Bytes() == 0 && out.Type != serving.BYTES {
		return out, fmt.Errorf("datatype %q is not supported", t.Datatype)
	}
	elements := int64(1)
	for _, d := range t.Shape {
		if d < 0 {
			return out, fmt.Errorf("shape %v has a negative dimension", t.Shape)
		}
		if d > maxElements || d > 0 && elements > maxElements/d {
			return out, fmt.Errorf("shape %v is too large", t.Shape)
		}
		elements *= d
		out.Shape = append(out.Shape, int(d))
	}
	if int64(out.Type.Count(data)) != elements {
		return out, fmt.Errorf("%d bytes for shape %v of %s, want %s", len(data), t.Shape, t.Datatype, out.Type.Want(elements))
	}
	return out, nil
}

// numbers returns the elements in a gRPC tensor's typed contents, c, as little-endian bytes. It reads the field for
// element type t, such as fp32_contents.
func numbers(t serving.Type, c *pb.InferTensorContents) (data []byte, err error) {
	order := binary.LittleEndian
	switch t {
	case serving.FP32:
		for _, v := range c.GetFp32Contents() {
			data = order.AppendUint32(data, math.Float32bits(v))
		}
	case serving.FP64:
		for _, v := range c.GetFp64Contents() {
			data = order.AppendUint64(data, math.Float64bits(v))
		}
	case serving.INT64:
		for _, v := range c.GetInt64Contents() {
			data = order.AppendUint64(data, uint64(v))
		}
	case serving.UINT64:
		for _, v := range c.GetUint64Contents() {
			data = order.AppendUint64(data, v)
		}
	case serving.INT8, serving.INT16, serving.INT32:
		size := t.Bytes()
		for _, v := range c.GetIntContents() {
			if shift := 32 - 8*size; v != v<<shift>>shift {
				return nil, fmt.Errorf("%d is out of range for %s", v, t)
			}
			data = append(data, order.AppendUint32(nil, uint32(v))[:size]...)
		}
	case serving.UINT8, serving.UINT16, serving.UINT32:
		size := t.Bytes()
		for _, v := range c.GetUintContents() {
			if uint64(v)>>(8*size) != 0 {
				return nil, fmt.Errorf("%d is out of range for %s", v, t)
			}
			data = append(data, order.AppendUint32(nil, v)[:size]...)
		}
	case serving.BYTES:
		for _, v := range c.GetBytesContents() {
			data = serving.AppendString(data, string(v))
		}
	case serving.BOOL:
		for _, v := range c.GetBoolContents() {
			b := byte(0)
			if v {
				b = 1
			}
			data = append(data, b)
		}
	}
	return data, nil
}

// contents converts a tensor's data to gRPC's typed contents, using the field for its element type, such as
// fp32_contents.
func contents(t serving.Tensor) (*pb.InferTensorContents, error) {
	c, size, order := &pb.InferTensorContents{}, t.Type.Bytes(), binary.LittleEndian
	if t.Type == serving.BYTES {
		texts, err := serving.Strings(t.Data)
		for _, text := range texts {
			c.BytesContents = append(c.BytesContents, []byte(text))
		}
		return c, err
	}
	if size == 0 || t.Type == serving.FP16 || t.Type == serving.BF16 {
		return nil, fmt.Errorf("output %s has type %s, which has no contents field: use raw contents", t.Name, t.Type)
	}
	for at := 0; at < len(t.Data); at += size {
		switch e := t.Data[at:]; t.Type {
		case serving.FP32:
			c.Fp32Contents = append(c.Fp32Contents, math.Float32frombits(order.Uint32(e)))
		case serving.FP64:
			c.Fp64Contents = append(c.Fp64Contents, math.Float64frombits(order.Uint64(e)))
		case serving.INT64:
			c.Int64Contents = append(c.Int64Contents, int64(order.Uint64(e)))
		case serving.INT32:
			c.IntContents = append(c.IntContents, int32(order.Uint32(e)))
		case serving.UINT64:
			c.Uint64Contents = append(c.Uint64Contents, order.Uint64(e))
		case serving.UINT32:
			c.UintContents = append(c.UintContents, order.Uint32(e))
		case serving.INT16:
			c.IntContents = append(c.IntContents, int32(int16(order.Uint16(e))))
		case serving.UINT16:
			c.UintContents = append(c.UintContents, uint32(order.Uint16(e)))
		case serving.INT8:
			c.IntContents = append(c.IntContents, int32(int8(e[0])))
		case serving.UINT8:
			c.UintContents = append(c.UintContents, uint32(e[0]))
		case serving.BOOL:
			c.BoolContents = append(c.BoolContents, e[0] != 0)
		}
	}
	return c, nil
}
