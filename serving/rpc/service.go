// Package rpc (implementation detail) implements the Open Inference Protocol over gRPC.
package rpc

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// A Service serves the models of a repository over gRPC.
type Service struct {
	pb.UnimplementedGRPCInferenceServiceServer

	Models  *repository.Repository
	Version string // gorun's version
	// Run runs inference on the named model, and returns the version that answered and its outputs.
	Run func(ctx context.Context, model, version string, in []serving.Tensor) (*repository.Version, []serving.Tensor, error)
	// Exact returns the outputs of Run for the request in ctx, as they were before the server rounded them to its
	// configured number of decimal places. It may be nil, or return nil, in which case Run's outputs are used.
	Exact func(ctx context.Context) []serving.Tensor
	// Warnings returns warnings about the outputs of Run for a request. It may be nil.
	Warnings func(ctx context.Context) []string
	// Ready reports whether the server accepts new requests.
	Ready func() bool
}

// ServerLive always reports that the server is live.
func (*Service) ServerLive(context.Context, *pb.ServerLiveRequest) (*pb.ServerLiveResponse, error) {
	return &pb.ServerLiveResponse{Live: true}, nil
}

// ServerReady reports whether the server accepts requests.
func (s *Service) ServerReady(context.Context, *pb.ServerReadyRequest) (*pb.ServerReadyResponse, error) {
	return &pb.ServerReadyResponse{Ready: s.Ready()}, nil
}

// ModelReady reports whether a model is loaded.
func (s *Service) ModelReady(_ context.Context, r *pb.ModelReadyRequest) (*pb.ModelReadyResponse, error) {
	_, err := s.Models.Lookup(r.Name, r.Version)
	if err != nil && !errors.Is(err, repository.ErrUnknown) {
		return nil, failure(err)
	}
	return &pb.ModelReadyResponse{Ready: err == nil}, nil
}

// ServerMetadata describes the server.
func (s *Service) ServerMetadata(context.Context, *pb.ServerMetadataRequest) (*pb.ServerMetadataResponse, error) {
	return &pb.ServerMetadataResponse{Name: "gorun", Version: s.Version, Extensions: []string{"classification"}}, nil
}

// ModelMetadata describes a model.
func (s *Service) ModelMetadata(_ context.Context, r *pb.ModelMetadataRequest) (*pb.ModelMetadataResponse, error) {
	v, err := s.Models.Lookup(r.Name, r.Version)
	if err != nil {
		return nil, failure(err)
	}
	list := func(specs []serving.Spec) []*pb.ModelMetadataResponse_TensorMetadata {
		out := make([]*pb.ModelMetadataResponse_TensorMetadata, len(specs))
		for i, x := range specs {
			out[i] = &pb.ModelMetadataResponse_TensorMetadata{Name: x.Name, Datatype: string(x.Type), Shape: wide(x.Shape)}
		}
		return out
	}
	return &pb.ModelMetadataResponse{
		Name: v.Model, Versions: s.Models.Versions(v.Model), Platform: "onnx_gorun",
		Inputs: list(v.Listed()), Outputs: list(v.Queue.Outputs()),
	}, nil
}

// ModelInfer runs inference. The response uses raw contents if the request does.
func (s *Service) ModelInfer(ctx context.Context, r *pb.ModelInferRequest) (*pb.ModelInferResponse, error) {
	in, err := tensors(r)
	if err != nil {
		return nil, failure(&serving.BadRequest{Err: err})
	}
	v, out, err := s.Run(ctx, r.ModelName, r.ModelVersion, in)
	if err != nil {
		return nil, failure(err)
	}
	if len(r.Outputs) > 0 {
		exact := out
		if s.Exact != nil && s.Exact(ctx) != nil {
			exact = s.Exact(ctx)
		}
		wanted := make([]serving.Tensor, len(r.Outputs))
		for i, w := range r.Outputs {
			at := slices.IndexFunc(out, func(t serving.Tensor) bool { return t.Name == w.Name })
			if at < 0 {
				return nil, status.Errorf(codes.InvalidArgument, "the model has no output %s", w.Name)
			}
			wanted[i] = out[at]
			if n := w.Parameters["classification"].GetInt64Param(); n != 0 {
				if n < 0 {
					return nil, status.Errorf(codes.InvalidArgument, "output %s: classification is %d: want a number of classes", w.Name, n)
				}
				if wanted[i], err = serving.ClassesBy(wanted[i], exact[at], int(min(n, maxElements)), v.About().Labels); err != nil {
					return nil, failure(&serving.BadRequest{Err: err})
				}
			}
		}
		out = wanted
	}
	answer := &pb.ModelInferResponse{ModelName: v.Model, ModelVersion: v.Name(), Id: r.Id}
	if s.Warnings != nil && len(s.Warnings(ctx)) > 0 {
		text := &pb.InferParameter_StringParam{StringParam: strings.Join(s.Warnings(ctx), "\n")}
		answer.Parameters = map[string]*pb.InferParameter{"warnings": {ParameterChoice: text}}
	}
	raw := len(r.RawInputContents) > 0
	for _, t := range out {
		o := &pb.ModelInferResponse_InferOutputTensor{Name: t.Name, Datatype: string(t.Type), Shape: wide(t.Shape)}
		if raw {
			answer.RawOutputContents = append(answer.RawOutputContents, t.Data)
		} else if o.Contents, err = contents(t); err != nil {
			return nil, failure(err)
		}
		answer.Outputs = append(answer.Outputs, o)
	}
	return answer, nil
}

// failure converts an error to a gRPC status with the appropriate code.
func failure(err error) error {
	var bad *serving.BadRequest
	code := codes.Internal
	switch {
	case errors.As(err, &bad):
		code = codes.InvalidArgument
	case errors.Is(err, repository.ErrUnknown):
		code = codes.NotFound
	case errors.Is(err, queue.ErrFull), errors.Is(err, queue.ErrClosed):
		code = codes.Unavailable
	case errors.Is(err, context.DeadlineExceeded):
		code = codes.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		code = codes.Canceled
	}
	return status.Error(code, err.Error())
}

func wide(shape []int) []int64 {
	out := make([]int64, len(shape))
	for i, d := range shape {
		out[i] = int64(d)
	}
	return out
}
