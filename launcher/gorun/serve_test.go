package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// bundled DIR N adds a version to a bundle. The model multiplies its input by N.
func bundled(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: bundled DIR N")
	}
	by, err := strconv.ParseUint(args[1], 10, 7)
	ts.Check(err)
	_, err = times(ts.MkAbs(args[0]), byte(by))
	ts.Check(err)
}

// times adds a version to a bundle. The model multiplies its input by a constant.
func times(dir string, by byte) (version int, err error) {
	value := []onnx.Dim{{Name: "rows"}, {Size: 1}}
	return bundle.Write(dir, bundle.Version{Model: &onnx.Model{
		Name:    "times",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: value}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: value}},
		Tensors: []onnx.Tensor{{Name: "by", Type: onnx.Int8, Shape: []int{1}, Data: []byte{by}}},
		Nodes:   []onnx.Node{{Op: "Mul", Name: "mul", In: []string{"x", "by"}, Out: []string{"y"}}},
	}})
}

// matrix DIR adds a version to a bundle. The model multiplies rows of 8 values by a near-identity matrix, so the
// largest output is at the position of the largest input. The smallest inputs are lost in 8 bits.
func matrix(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: matrix DIR")
	}
	const width = 8
	w := onnx.Tensor{Name: "w", Type: onnx.Float32, Shape: []int{width, width}}
	for i := range width {
		for k := range width {
			v := float32(0.001)
			if i == k {
				v = 1
			}
			w.Data = binary.LittleEndian.AppendUint32(w.Data, math.Float32bits(v))
		}
	}
	value := []onnx.Dim{{Name: "rows"}, {Size: width}}
	_, err := bundle.Write(ts.MkAbs(args[0]), bundle.Version{
		Metrics: map[string]float64{"accuracy": 0.9},
		Model: &onnx.Model{
			Name:    "matrix",
			Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: value}},
			Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: value}},
			Tensors: []onnx.Tensor{w},
			Nodes:   []onnx.Node{{Op: "MatMul", Name: "product", In: []string{"x", "w"}, Out: []string{"y"}}},
		},
	})
	ts.Check(err)
}

// infer PORT MODEL X ANSWER [TOKEN] repeats a gRPC request until the result is ANSWER, which is a number or a
// status code.
func infer(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 4 || len(args) > 5 {
		ts.Fatalf("usage: infer PORT MODEL X ANSWER [TOKEN]")
	}
	x, err := strconv.ParseFloat(args[2], 32)
	ts.Check(err)
	conn, err := grpc.NewClient("127.0.0.1:"+args[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	ts.Check(err)
	defer conn.Close()
	ctx := context.Background()
	if len(args) == 5 {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+args[4])
	}
	look(ts, args[3], lookFor, func() bool {
		r, err := inferencepb.NewGRPCInferenceServiceClient(conn).ModelInfer(ctx, &inferencepb.ModelInferRequest{
			ModelName: args[1],
			Inputs: []*inferencepb.ModelInferRequest_InferInputTensor{{
				Name: "x", Datatype: "FP32", Shape: []int64{1, 1}, Contents: &inferencepb.InferTensorContents{Fp32Contents: []float32{float32(x)}},
			}},
		})
		if err != nil {
			return grpcstatus.Code(err).String() == args[3]
		}
		return fmt.Sprint(r.Outputs[0].Contents.Fp32Contents[0]) == args[3]
	})
}

// post PATH BODY ANSWER [TOKEN] repeats a request to the server on $MASTER_PORT until the status and body contain
// ANSWER. A BODY of @FILE is read from FILE.
func post(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 || len(args) > 4 {
		ts.Fatalf("usage: post PATH BODY ANSWER [TOKEN]")
	}
	if file, ok := strings.CutPrefix(args[1], "@"); ok {
		args[1] = ts.ReadFile(file)
	}
	var last string
	look(ts, args[2], lookFor, func() bool {
		r, err := http.NewRequest("POST", "http://127.0.0.1:"+ts.Getenv("MASTER_PORT")+args[0], strings.NewReader(args[1]))
		ts.Check(err)
		if len(args) == 4 {
			r.Header.Set("Authorization", "Bearer "+args[3])
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return false // it may not listen yet
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if answer := fmt.Sprintf("%d %s", response.StatusCode, body); answer != last {
			ts.Logf("%s", answer)
			last = answer
		}
		return err == nil && strings.Contains(last, args[2])
	})
}
