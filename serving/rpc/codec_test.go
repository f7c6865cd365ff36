package rpc

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// TestCodecRefusesWhatIsMostlyEmpty decodes requests of few bytes that would become many.
func TestCodecRefusesWhatIsMostlyEmpty(t *testing.T) {
	const n = maxParts + 1
	input := func(of *pb.ModelInferRequest_InferInputTensor) []byte {
		message, err := proto.Marshal(&pb.ModelInferRequest{Inputs: []*pb.ModelInferRequest_InferInputTensor{of}})
		if err != nil {
			t.Fatal(err)
		}
		return message
	}
	for what, message := range map[string][]byte{
		"inputs":     bytes.Repeat([]byte{5<<3 | 2, 0}, n),
		"outputs":    bytes.Repeat([]byte{6<<3 | 2, 0}, n),
		"raw inputs": bytes.Repeat([]byte{7<<3 | 2, 0}, n),
		"dimensions": input(&pb.ModelInferRequest_InferInputTensor{Shape: make([]int64, n)}),
		"texts":      input(&pb.ModelInferRequest_InferInputTensor{Contents: &pb.InferTensorContents{BytesContents: make([][]byte, n)}}),
	} {
		err := NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(message)}, new(pb.ModelInferRequest))
		if err == nil || !strings.Contains(err.Error(), "more than 65536 tensors") {
			t.Errorf("%d %s: %v", n, what, err)
		}
	}
	// Numbers may be as many as there is room for, and come in pieces.
	data := input(&pb.ModelInferRequest_InferInputTensor{Shape: []int64{n}, Contents: &pb.InferTensorContents{Fp32Contents: make([]float32, n)}})
	var got pb.ModelInferRequest
	err := NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(data[:10]), mem.SliceBuffer(data[10:])}, &got)
	if err != nil || len(got.Inputs[0].Contents.Fp32Contents) != n {
		t.Errorf("%d numbers: %v", n, err)
	}
}
