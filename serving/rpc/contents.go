package rpc

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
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
		data = numeric.Encode(c.GetFp32Contents()...)
	case serving.FP64:
		data = numeric.Encode(c.GetFp64Contents()...)
	case serving.INT64:
		data = numeric.Encode(c.GetInt64Contents()...)
	case serving.UINT64:
		data = numeric.Encode(c.GetUint64Contents()...)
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
		data = numeric.Encode(c.GetBoolContents()...)
	}
	return data, nil
}

// contents converts a tensor's data to gRPC's typed contents, using the field for its element type, such as
// fp32_contents.
func contents(t serving.Tensor) (*pb.InferTensorContents, error) {
	c := &pb.InferTensorContents{}
	switch t.Type {
	case serving.FP32:
		c.Fp32Contents = numeric.Decode[float32](t.Data)
	case serving.FP64:
		c.Fp64Contents = numeric.Decode[float64](t.Data)
	case serving.INT64:
		c.Int64Contents = numeric.Decode[int64](t.Data)
	case serving.UINT64:
		c.Uint64Contents = numeric.Decode[uint64](t.Data)
	case serving.BOOL:
		c.BoolContents = numeric.Decode[bool](t.Data)
	case serving.INT8, serving.INT16, serving.INT32:
		for i := range t.Type.Count(t.Data) {
			c.IntContents = append(c.IntContents, int32(numeric.Int(t.Type, t.Data, i)))
		}
	case serving.UINT8, serving.UINT16, serving.UINT32:
		for i := range t.Type.Count(t.Data) {
			c.UintContents = append(c.UintContents, uint32(numeric.Int(t.Type, t.Data, i)))
		}
	case serving.BYTES:
		texts, err := serving.Strings(t.Data)
		for _, text := range texts {
			c.BytesContents = append(c.BytesContents, []byte(text))
		}
		return c, err
	default:
		return nil, fmt.Errorf("output %s has type %s, which has no contents field: use raw contents", t.Name, t.Type)
	}
	return c, nil
}
