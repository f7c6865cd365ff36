package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/repository"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// dial starts a server over gRPC and connects to it. stop ends it, and returns with what.
func dial(t *testing.T, c Config) (conn *grpc.ClientConn, models *repository.Repository, stop func() error) {
	t.Helper()
	models = new(repository.Repository)
	models.Put(version(100))
	models.Put(version(200))
	t.Cleanup(models.Close)
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- New(models, c).ServeRPC(ctx, l, 10*time.Second) }()
	stopped := false
	stop = func() error {
		stopped = true
		cancel()
		return <-ended
	}
	t.Cleanup(func() {
		if !stopped {
			if err := stop(); err != nil {
				t.Error(err)
			}
		}
	})
	conn, err = grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn, models, stop
}

// twoRows asks for the sums of two rows.
func twoRows(model, version string) *pb.ModelInferRequest {
	return &pb.ModelInferRequest{ModelName: model, ModelVersion: version, Id: "7", Inputs: []*pb.ModelInferRequest_InferInputTensor{
		{Name: "x", Datatype: "FP32", Shape: []int64{2, 2}, Contents: &pb.InferTensorContents{Fp32Contents: []float32{1, 2, 3, 4}}},
	}}
}

func TestTheProtocolOverRPC(t *testing.T) {
	conn, _, _ := dial(t, Config{Version: "1.2"})
	client, ctx := pb.NewGRPCInferenceServiceClient(conn), t.Context()
	if r, err := client.ServerLive(ctx, &pb.ServerLiveRequest{}); err != nil || !r.Live {
		t.Error(r, err)
	}
	if r, err := client.ServerReady(ctx, &pb.ServerReadyRequest{}); err != nil || !r.Ready {
		t.Error(r, err)
	}
	for _, service := range []string{"", "inference.GRPCInferenceService"} {
		if r, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: service}); err != nil || r.Status != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("health of %q: %v, %v", service, r, err)
		}
	}
	if r, err := client.ServerMetadata(ctx, &pb.ServerMetadataRequest{}); err != nil || r.Name != "gorun" || r.Version != "1.2" {
		t.Error(r, err)
	}
	for version, want := range map[string]bool{"": true, "100": true, "300": false} {
		if r, err := client.ModelReady(ctx, &pb.ModelReadyRequest{Name: "sum", Version: version}); err != nil || r.Ready != want {
			t.Errorf("version %q: %v, %v", version, r, err)
		}
	}
	m, err := client.ModelMetadata(ctx, &pb.ModelMetadataRequest{Name: "sum"})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(m.Versions, []string{"100", "200"}) || len(m.Inputs) != 1 || m.Inputs[0].Datatype != "FP32" || !slices.Equal(m.Inputs[0].Shape, []int64{-1, 2}) || m.Outputs[0].Name != "y" {
		t.Errorf("the metadata is %v", m)
	}

	r, err := client.ModelInfer(ctx, twoRows("sum", ""))
	if err != nil {
		t.Fatal(err)
	}
	if got := r.Outputs[0].Contents.Fp32Contents; !slices.Equal(got, []float32{203, 207}) || r.ModelVersion != "200" || r.Id != "7" || !slices.Equal(r.Outputs[0].Shape, []int64{2, 1}) {
		t.Errorf("the answer is %v", r)
	}
	raw := twoRows("sum", "100")
	raw.Inputs[0].Contents = nil
	data := numeric.Encode[float32](1, 2, 3, 4)
	raw.RawInputContents = [][]byte{data}
	raw.Outputs = []*pb.ModelInferRequest_InferRequestedOutputTensor{{Name: "y"}}
	if r, err = client.ModelInfer(ctx, raw); err != nil {
		t.Fatal(err)
	}
	if got := r.RawOutputContents; len(got) != 1 || len(got[0]) != 8 || math.Float32frombits(binary.LittleEndian.Uint32(got[0][4:])) != 107 {
		t.Errorf("the raw answer is %v", r)
	}
}

func TestWhatIsWrongOverRPC(t *testing.T) {
	conn, _, _ := dial(t, Config{Body: 4096})
	client := pb.NewGRPCInferenceServiceClient(conn)
	for _, c := range []struct {
		code  codes.Code
		says  string
		spoil func(r *pb.ModelInferRequest)
	}{
		{codes.NotFound, "", func(r *pb.ModelInferRequest) { r.ModelName = "none" }},
		{codes.NotFound, "", func(r *pb.ModelInferRequest) { r.ModelVersion = "300" }},
		{codes.InvalidArgument, "the request has no inputs", func(r *pb.ModelInferRequest) { r.Inputs = nil }},
		{codes.InvalidArgument, `input x: datatype "FP128" is not supported`, func(r *pb.ModelInferRequest) { r.Inputs[0].Datatype = "FP128" }},
		{codes.InvalidArgument, "input x: 16 bytes for shape [3 2] of FP32, want 24", func(r *pb.ModelInferRequest) { r.Inputs[0].Shape[0] = 3 }},
		{codes.InvalidArgument, "input x: shape [-2 2] has a negative dimension", func(r *pb.ModelInferRequest) { r.Inputs[0].Shape[0] = -2 }},
		{codes.InvalidArgument, "is too large", func(r *pb.ModelInferRequest) { r.Inputs[0].Shape = []int64{1 << 40, 1 << 40} }},
		{codes.InvalidArgument, "2 raw inputs for 1 inputs", func(r *pb.ModelInferRequest) { r.RawInputContents = [][]byte{{1}, {2}} }},
		{codes.InvalidArgument, "cannot have contents in a request with raw inputs", func(r *pb.ModelInferRequest) { r.RawInputContents = [][]byte{{1}} }},
		{codes.InvalidArgument, "the model has no output z", func(r *pb.ModelInferRequest) {
			r.Outputs = []*pb.ModelInferRequest_InferRequestedOutputTensor{{Name: "z"}}
		}},
		{codes.InvalidArgument, "", func(r *pb.ModelInferRequest) { r.Inputs[0].Name = "other" }},
		{codes.InvalidArgument, "", func(r *pb.ModelInferRequest) {
			r.Inputs[0].Shape, r.Inputs[0].Contents.Fp32Contents = []int64{1, 1}, []float32{1}
		}},
		{codes.ResourceExhausted, "", func(r *pb.ModelInferRequest) { r.Id = strings.Repeat("x", 5000) }},
	} {
		r := twoRows("sum", "")
		c.spoil(r)
		_, err := client.ModelInfer(t.Context(), r)
		if s := grpcstatus.Convert(err); s.Code() != c.code || !strings.Contains(s.Message(), c.says) {
			t.Errorf("got %v, want %v with %q", err, c.code, c.says)
		}
	}
	if _, err := client.ModelMetadata(t.Context(), &pb.ModelMetadataRequest{Name: "none"}); grpcstatus.Code(err) != codes.NotFound {
		t.Error(err)
	}
}

func TestTokenOverRPC(t *testing.T) {
	conn, _, _ := dial(t, Config{Token: "secret"})
	client := pb.NewGRPCInferenceServiceClient(conn)
	for token, want := range map[string]codes.Code{"": codes.Unauthenticated, "Bearer other": codes.Unauthenticated, "secret": codes.Unauthenticated, "Bearer secret": codes.OK} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", token)
		if _, err := client.ModelInfer(ctx, twoRows("sum", "")); grpcstatus.Code(err) != want {
			t.Errorf("with %q: %v, want %v", token, err, want)
		}
	}
	if r, err := client.ServerReady(t.Context(), &pb.ServerReadyRequest{}); err != nil || !r.Ready {
		t.Errorf("health needs no token: %v", err)
	}
	if _, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil {
		t.Errorf("health needs no token: %v", err)
	}
}

// What is under way when the server is told to stop ends well.
func TestDrainOverRPC(t *testing.T) {
	conn, _, stop := dial(t, Config{})
	client := pb.NewGRPCInferenceServiceClient(conn)
	if _, err := client.ModelInfer(t.Context(), twoRows("sum", "")); err != nil {
		t.Fatal(err)
	}
	const clients = 8
	failures := make(chan error, clients)
	begun := make(chan struct{}, clients)
	for range clients {
		go func() {
			for i := 0; ; i++ {
				_, err := client.ModelInfer(t.Context(), twoRows("sum", ""))
				if i == 0 {
					begun <- struct{}{}
				}
				// A connection that is refused was never answered on.
				if code := grpcstatus.Code(err); code == codes.Unavailable && strings.Contains(err.Error(), "refused") {
					failures <- nil
					return
				} else if err != nil {
					failures <- fmt.Errorf("request %d: %w", i, err)
					return
				}
			}
		}()
	}
	for range clients {
		<-begun
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	for range clients {
		if err := <-failures; err != nil {
			t.Error(err)
		}
	}
}
