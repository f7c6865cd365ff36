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

// actionsOfRPC are those of all methods but health. No role allows one that is missing here.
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

// admit says why a request over gRPC may not be answered, or nil. Health is for everybody.
func (s *Server) admit(ctx context.Context, method string, request any) error {
	q := about(ctx)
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
	r := s.identify(ctx, q, "grpc", first(ctx, "authorization"), state)
	if r == nil && (s.config.Roles == nil || !errors.As(q.mayCall(method, request), &r)) {
		return nil
	}
	code := codesOfRefusals[r.status]
	if code != codes.Unauthenticated {
		q.version = "" // it is no failure of the version
	}
	if r.wait > 0 {
		_ = grpc.SetHeader(ctx, metadata.Pairs("retry-after", r.retryAfter())) // the message says it too
	}
	q.why = r
	if s.config.Audit != nil {
		s.account(q, "gRPC", method, code.String())
	}
	return grpcstatus.Error(code, r.Error())
}

func (q *inquiry) mayCall(method string, request any) error {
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
