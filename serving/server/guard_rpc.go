package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving/access"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// actionsOfRPC maps each gRPC method, except health checks, to the action that it requires. No role allows a method
// that is missing here.
var actionsOfRPC = map[string]access.Action{
	pb.GRPCInferenceService_ServerMetadata_FullMethodName: access.Observe,
	pb.GRPCInferenceService_ModelReady_FullMethodName:     access.Observe,
	pb.GRPCInferenceService_ModelMetadata_FullMethodName:  access.Observe,
	pb.GRPCInferenceService_ModelInfer_FullMethodName:     access.Predict,
}

var codesOfRefusals = map[int]codes.Code{
	http.StatusUnauthorized:    codes.Unauthenticated,
	http.StatusForbidden:       codes.PermissionDenied,
	http.StatusTooManyRequests: codes.ResourceExhausted,
}

// admit authenticates a gRPC request and applies roles and rate limits. It returns a gRPC error if the request is
// refused. Health checks are always admitted.
func (s *Server) admit(ctx context.Context, method string, request any) error {
	q := infoFrom(ctx)
	var state *tls.ConnectionState
	if p, ok := peer.FromContext(ctx); ok {
		q.from = p.Addr.String()
		if info, secure := p.AuthInfo.(credentials.TLSInfo); secure {
			state = &info.State
		}
	}
	if isHealthRPC(method) {
		return nil
	}
	r := s.identify(ctx, q, "grpc", firstMetadata(ctx, "authorization"), state)
	if r == nil && (s.config.Roles == nil || !errors.As(q.mayCall(method, request), &r)) {
		return nil
	}
	code := codesOfRefusals[r.status]
	if code != codes.Unauthenticated {
		q.version = "" // don't count the refusal as a failure of the version
	}
	if r.wait > 0 {
		_ = grpc.SetHeader(ctx, metadata.Pairs("retry-after", r.retryAfter())) // the error message also has the delay
	}
	q.why = r
	if s.config.Audit != nil {
		s.audit(q, "gRPC", method, code.String())
	}
	return grpcstatus.Error(code, r.Error())
}

func (q *requestInfo) mayCall(method string, request any) error {
	q.action = actionsOfRPC[method]
	switch r := request.(type) {
	case interface{ GetModelName() string }:
		q.subject = r.GetModelName()
	case interface{ GetName() string }:
		q.subject = r.GetName()
	default:
		return q.maySome(q.action)
	}
	return q.may(q.action, q.subject)
}
