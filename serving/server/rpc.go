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

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/rpc"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

const (
	// maxStreams is the maximum number of concurrent requests per connection.
	maxStreams = 256
	// connectionAge is the time after which a client must reconnect. Reconnecting picks up changes in load
	// balancing, and clears connections whose requests never finish.
	connectionAge = 30 * time.Minute
)

// ServeRPC serves gRPC on l until ctx is done, and then shuts down gracefully in the same way as [Server.Serve].
func (s *Server) ServeRPC(ctx context.Context, l net.Listener, grace time.Duration) error {
	s.fitBodies(ram.Usable())
	clients := newConnLimiter(l, s.config.Connections)
	in := &intake{Listener: clients, bodies: &s.bodies, ended: s.metrics.answeredRPC, packed: inflater{bodies: &s.bodies, most: s.config.Body}}
	codec := rpc.NewCodec()
	codec.Unpacker = &in.packed
	options := []grpc.ServerOption{
		grpc.StatsHandler(in), grpc.ForceServerCodecV2(codec),
		//lint:ignore SA1019 the newer API is global and cannot be configured per server
		grpc.RPCDecompressor(asIs{}),
		grpc.MaxRecvMsgSize(int(s.config.Body)), grpc.MaxConcurrentStreams(maxStreams), grpc.ConnectionTimeout(10 * time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: 2 * time.Minute, MaxConnectionAge: connectionAge, MaxConnectionAgeGrace: s.config.Time, Time: time.Minute,
		}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}),
		grpc.UnaryInterceptor(s.intercept), grpc.StreamInterceptor(s.interceptStream),
	}
	if s.config.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(s.config.TLS)))
	}
	g := grpc.NewServer(options...)
	pb.RegisterGRPCInferenceServiceServer(g, &rpc.Service{
		Models: s.models, Version: s.config.Version, Run: s.run, Ready: func() bool { return !s.draining.Load() },
		Exact:    func(ctx context.Context) []serving.Tensor { return infoFrom(ctx).exact },
		Warnings: func(ctx context.Context) []string { return infoFrom(ctx).warnings },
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
	<-failed // all established connections have been accepted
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
		err = fmt.Errorf("gRPC requests were still in flight after %v and were cut off", grace)
	}
	return err
}

// intercept applies the timeout to a unary request, authorizes it and logs it.
func (s *Server) intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (answer any, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.Time)
	defer cancel()
	traceparent := firstMetadata(ctx, "traceparent")
	ctx, span := s.config.Traces.Serve(ctx, strings.TrimPrefix(info.FullMethod, "/"), traceparent)
	ctx, q := withRequestInfo(ctx, firstMetadata(ctx, "x-request-id"), traceparent)
	if r, infers := request.(*pb.ModelInferRequest); infers {
		if v, err := s.models.Lookup(r.ModelName, r.ModelVersion); err == nil {
			q.setVersion(v)
		}
		if r.Id != "" {
			q.id = r.Id
		}
		r.Id = cmp.Or(r.Id, s.giveID(q))
	}
	if err = cmp.Or(s.admit(ctx, info.FullMethod, request), decompressionError(ctx)); err == nil {
		answer, err = handleBusy(ctx, request, handler)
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

// handleBusy calls a gRPC handler. For an inference request, it keeps the connection limiter from closing the
// connection during the call.
func handleBusy(ctx context.Context, request any, handler grpc.UnaryHandler) (answer any, err error) {
	if _, infers := request.(*pb.ModelInferRequest); infers {
		done, err := rpcConn(ctx).markBusy()
		if err != nil {
			return nil, grpcstatus.Error(codes.Unavailable, err.Error())
		}
		defer done()
	}
	return handler(ctx, request)
}

// interceptStream authorizes and logs a streaming gRPC call. It applies no timeout, because the only streams are
// health watches.
func (s *Server) interceptStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, q := withRequestInfo(stream.Context(), "", "")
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

// firstMetadata returns the first value of the named request metadata, or "".
func firstMetadata(ctx context.Context, name string) string {
	if all := metadata.ValueFromIncomingContext(ctx, name); len(all) > 0 {
		return all[0]
	}
	return ""
}

func (s *Server) logRPC(ctx context.Context, q *requestInfo, method string, err error) {
	if s.config.Log == nil || err == nil && isHealthRPC(method) {
		return
	}
	if err != nil {
		q.why = errors.New(grpcstatus.Convert(err).Message())
	}
	q.log(ctx, s.config.Log, slog.String("method", "gRPC"), slog.String("path", method),
		slog.String("status", grpcstatus.Code(err).String()), slog.String("from", q.from))
}
