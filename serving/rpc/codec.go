package rpc

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// Codec wraps gRPC's protobuf codec to reject requests that would take many times their wire size in memory. A gRPC
// server limits only the wire size.
type Codec struct {
	encoding.CodecV2
	// Unpacker decompresses messages. It is nil if the gRPC library does that.
	Unpacker Unpacker
}

// An Unpacker decompresses gRPC messages for a [Codec], in place of the gRPC library.
type Unpacker interface {
	// Unpack returns message, decompressed if necessary. request is the value that the message will be decoded
	// into.
	Unpack(message []byte, request any) []byte
	// Drop releases whatever Unpack holds for request. It is called if the message cannot be decoded after Unpack.
	Drop(request any)
}

// NewCodec returns a Codec without an Unpacker.
func NewCodec() Codec { return Codec{CodecV2: encoding.GetCodecV2(proto.Name)} }

// Unmarshal decodes a protobuf message, after decompressing it with c.Unpacker if that is set. It rejects an
// inference request with too many tensors, dimensions, parameters or strings.
func (c Codec) Unmarshal(data mem.BufferSlice, to any) (err error) {
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	message := whole.ReadOnlyData()
	if c.Unpacker != nil {
		message = c.Unpacker.Unpack(message, to)
		defer func() {
			if err != nil {
				c.Unpacker.Drop(to)
			}
		}()
	}
	if _, infers := to.(*pb.ModelInferRequest); infers {
		if err := checkParts(message); err != nil {
			return err
		}
	}
	return c.CodecV2.Unmarshal(mem.BufferSlice{mem.SliceBuffer(message)}, to)
}

// maxParts limits the total number of tensors, dimensions, parameters and strings in a request. Each can be empty
// on the wire and still take hundreds of bytes of memory.
const maxParts = 1 << 16

// checkParts returns an error if an encoded ModelInferRequest has more than maxParts tensors, dimensions,
// parameters and strings in total.
func checkParts(request []byte) error {
	const inputs, shape, contents, texts = 5, 3, 5, 8 // protobuf field numbers
	parts := 0
	fields(request, func(field protowire.Number, input []byte) bool {
		parts++
		if field != inputs {
			return parts <= maxParts
		}
		fields(input, func(field protowire.Number, value []byte) bool {
			switch parts++; field {
			case shape:
				parts += len(value)
			case contents:
				fields(value, func(field protowire.Number, _ []byte) bool {
					if field == texts {
						parts++
					}
					return parts <= maxParts
				})
			}
			return parts <= maxParts
		})
		return parts <= maxParts
	})
	if parts > maxParts {
		return fmt.Errorf("the request has more than %d tensors, dimensions and parameters", maxParts)
	}
	return nil
}

// fields calls f for each field of a message until f returns false. value is set only for length-delimited fields.
// fields stops silently at malformed data, which the decoder reports later.
func fields(message []byte, f func(field protowire.Number, value []byte) bool) {
	for len(message) > 0 {
		field, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return
		}
		message = message[n:]
		if n = protowire.ConsumeFieldValue(field, kind, message); n < 0 {
			return
		}
		var value []byte
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(message)
		}
		if !f(field, value) {
			return
		}
		message = message[n:]
	}
}
