package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving/access"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// TestACertificateNamesItsCaller over HTTP and gRPC, who then needs no token.
func TestACertificateNamesItsCaller(t *testing.T) {
	cert, key := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	issued(t, cert, key, 7)
	secure, err := (&Certificate{Cert: cert, Key: key, ClientCA: cert}).Config()
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	mine := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	mine.RootCAs.AddCert(pair.Leaf)
	config := Config{TLS: secure, Token: "secret", Roles: rolesOf(t, `
- {who: certificate=host7.example, may: predict, models: sum}
- {who: [certificate=host8.example, token], may: observe, models: sum}`)}
	s := summing(t, config)
	serve := func(by func(context.Context, net.Listener, time.Duration) error) string {
		l, err := Listen(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- by(t.Context(), l, time.Minute) }()
		t.Cleanup(func() { <-ended })
		return l.Addr().String()
	}
	web := "https://" + serve(s.Serve)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: mine.Clone(), DisableKeepAlives: true}}
	for _, c := range []struct {
		method, path, authorization string
		want                        int
	}{
		{"POST", "/v2/models/sum/infer", "", 200},
		{"GET", "/v2/models/sum", "", 403},
		{"GET", "/v2/models/sum", "Bearer secret", 200},
		{"POST", "/v2/models/sum/infer", "Bearer wrong", 401},
	} {
		r, _ := http.NewRequest(c.method, web+c.path, strings.NewReader(two))
		r.Header.Set("Authorization", c.authorization)
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != c.want {
			t.Errorf("%+v: %s", c, response.Status)
		}
	}
	conn, err := grpc.NewClient(serve(s.ServeRPC), grpc.WithTransportCredentials(credentials.NewTLS(mine)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	rpc := pb.NewGRPCInferenceServiceClient(conn)
	if _, err := rpc.ModelInfer(t.Context(), twoRows("sum", "")); err != nil {
		t.Error(err)
	}
	_, err = rpc.ModelMetadata(t.Context(), &pb.ModelMetadataRequest{Name: "sum"})
	if grpcstatus.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "certificate=host7.example has no role") {
		t.Error(err)
	}
}

func hourly(t *testing.T) access.Rate {
	rate, err := access.ParseRate("1/h")
	if err != nil {
		t.Fatal(err)
	}
	return rate
}

func TestStrangersAreLimitedByAddress(t *testing.T) {
	s := summing(t, Config{Rate: hourly(t)})
	for _, c := range []struct {
		from, path string
		want       int
	}{
		{"192.0.2.1:1", "/v2", 200},
		{"192.0.2.1:2", "/v2", 429},
		{"[::ffff:192.0.2.1]:3", "/v2", 429},
		{"192.0.2.1:1", "/ping", 200},
		{"[2001:db8::1]:1", "/v2", 200},
		{"[2001:db8::2]:1", "/v2", 429},
		{"[2001:db8:0:1::1]:1", "/v2", 200},
	} {
		r, w := httptest.NewRequest("GET", c.path, nil), httptest.NewRecorder()
		r.RemoteAddr = c.from
		s.Handler().ServeHTTP(w, r)
		wait, _ := strconv.Atoi(w.Header().Get("Retry-After"))
		if w.Code != c.want || (wait > 3000 && wait <= 3600) != (c.want == 429) {
			t.Errorf("%+v: %d after %d s: %s", c, w.Code, wait, w.Body)
		}
	}
	r, w := httptest.NewRequest("GET", "/metrics", nil), httptest.NewRecorder()
	r.RemoteAddr = "192.0.2.2:1"
	s.Handler().ServeHTTP(w, r)
	if !strings.Contains(w.Body.String(), `gorun_rate_limited_total{protocol="http"} 3`) {
		t.Errorf("3 refusals are not counted:\n%s", w.Body)
	}
}

func TestARoleHasItsOwnRate(t *testing.T) {
	conn, _, _ := dial(t, Config{Token: "secret", Rate: hourly(t), Roles: rolesOf(t, "- {who: token, may: predict, models: sum, rate: 3/h}")})
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer secret")
	for i, want := range []codes.Code{codes.OK, codes.OK, codes.OK, codes.ResourceExhausted} {
		var header metadata.MD
		_, err := pb.NewGRPCInferenceServiceClient(conn).ModelInfer(ctx, twoRows("sum", ""), grpc.Header(&header))
		if grpcstatus.Code(err) != want || (len(header["retry-after"]) == 1) != (err != nil) {
			t.Errorf("request %d: %v, %v; want %v", i, err, header, want)
		}
	}
}
