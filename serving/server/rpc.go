package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/rpc"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

const (
	// mostStreams is how many requests of a connection are under way at once.
	mostStreams = 256
	// connectionAge is after how long a client connects anew, which finds a balancer's new ways
	// and ends connections on which nothing comes to an end.
	connectionAge = 30 * time.Minute
)

// ServeRPC is Serve over gRPC.
func (s *Server) ServeRPC(ctx context.Context, l net.Listener, grace time.Duration) error {
	clients := newCrowd(l, s.config.Connections)
	in := &intake{Listener: clients, bodies: &s.bodies, ended: s.metrics.answeredRPC, packed: parcels{bodies: &s.bodies, most: s.config.Body}}
	codec := rpc.NewCodec()
	codec.Unpacker = &in.packed
	options := []grpc.ServerOption{
		grpc.StatsHandler(in), grpc.ForceServerCodecV2(codec),
		//lint:ignore SA1019 the newer way knows nothing of the server that it is for
		grpc.RPCDecompressor(asIs{}),
		grpc.MaxRecvMsgSize(int(s.config.Body)), grpc.MaxConcurrentStreams(mostStreams), grpc.ConnectionTimeout(10 * time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: 2 * time.Minute, MaxConnectionAge: connectionAge, MaxConnectionAgeGrace: s.config.Time, Time: time.Minute}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}),
		grpc.UnaryInterceptor(s.intercept), grpc.StreamInterceptor(s.interceptStream),
	}
	if s.config.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(s.config.TLS)))
	}
	g := grpc.NewServer(options...)
	pb.RegisterGRPCInferenceServiceServer(g, &rpc.Service{
		Models: s.models, Version: s.config.Version, Run: s.run, Ready: func() bool { return !s.draining.Load() },
		Exact:    func(ctx context.Context) []serving.Tensor { return about(ctx).exact },
		Warnings: func(ctx context.Context) []string { return about(ctx).warnings },
	})
	alive := health.NewServer()
	alive.SetServingStatus(pb.GRPCInferenceService_ServiceDesc.ServiceName, healthpb.HealthCheckResponse_SERVING)
	healthpb.RegisterHealthServer(g, alive)
	failed := make(chan error, 1)
	go func() { failed <- g.Serve(in) }()
	context.AfterFunc(ctx, alive.Shutdown)
	if err := s.notice(ctx, failed); err != nil {
		return err
	}
	clients.end()
	<-failed // all who have come are heard
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		g.GracefulStop()
	}()
	var err error
	select {
	case <-stopped:
	case <-s.after(grace):
		g.Stop()
		<-stopped
		err = fmt.Errorf("requests over gRPC were still under way after %v: they were cut off", grace)
	}
	return err
}

// intercept bounds a request's time, asks for its token, and logs it.
func (s *Server) intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (answer any, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.Time)
	defer cancel()
	traceparent := first(ctx, "traceparent")
	ctx, span := s.config.Traces.Serve(ctx, strings.TrimPrefix(info.FullMethod, "/"), traceparent)
	ctx, q := inquire(ctx, first(ctx, "x-request-id"), traceparent)
	if r, infers := request.(*pb.ModelInferRequest); infers {
		if v, err := s.models.Lookup(r.ModelName, r.ModelVersion); err == nil {
			q.asks(v)
		}
		if r.Id != "" {
			q.id = r.Id
		}
		r.Id = cmp.Or(r.Id, s.giveID(q))
	}
	if err = cmp.Or(s.admit(ctx, info.FullMethod, request), unpackable(ctx)); err == nil {
		answer, err = attended(ctx, request, handler)
	}
	why := ""
	if err != nil {
		why = err.Error()
	}
	span.Text("rpc.system", "grpc")
	span.Number("rpc.grpc.status_code", int(grpcstatus.Code(err)))
	span.Done(why)
	s.metrics.request(q, reasonOfRPC(grpcstatus.Code(err)))
	s.logRPC(ctx, q, info.FullMethod, err)
	return answer, err
}

// attended answers a request that has come whole; its client's connection stays meanwhile.
func attended(ctx context.Context, request any, handler grpc.UnaryHandler) (answer any, err error) {
	if _, infers := request.(*pb.ModelInferRequest); infers {
		done, err := caller(ctx).attend()
		if err != nil {
			return nil, grpcstatus.Error(codes.Unavailable, err.Error())
		}
		defer done()
	}
	return handler(ctx, request)
}

// interceptStream does so for those who watch the server's health, but for the time.
func (s *Server) interceptStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, q := inquire(stream.Context(), "", "")
	err := s.admit(ctx, info.FullMethod, nil)
	if err == nil {
		err = handler(server, stream)
	}
	s.logRPC(ctx, q, info.FullMethod, err)
	return err
}

func isHealthRPC(method string) bool {
	switch method {
	case pb.GRPCInferenceService_ServerLive_FullMethodName, pb.GRPCInferenceService_ServerReady_FullMethodName:
		return true
	}
	return strings.HasPrefix(method, "/"+healthpb.Health_ServiceDesc.ServiceName+"/")
}

// first is a request's metadata of that name, or empty.
func first(ctx context.Context, name string) string {
	if all := metadata.ValueFromIncomingContext(ctx, name); len(all) > 0 {
		return all[0]
	}
	return ""
}

func (s *Server) logRPC(ctx context.Context, q *inquiry, method string, err error) {
	if s.config.Log == nil || err == nil && isHealthRPC(method) {
		return
	}
	if err != nil {
		q.why = errors.New(grpcstatus.Convert(err).Message())
	}
	q.log(ctx, s.config.Log, slog.String("method", "gRPC"), slog.String("path", method),
		slog.String("status", grpcstatus.Code(err).String()), slog.String("from", q.from))
}
