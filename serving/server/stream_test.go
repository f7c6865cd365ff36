package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/repository"
)

// pipes is a listener in memory, whose deadlines follow simulated time.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error { p.once.Do(func() { close(p.closed) }); return nil }

func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipes"} }

// slowServer has a model that takes five minutes for a piece.
type slowServer struct {
	post  func(body string) *http.Response
	ended chan error // what each text has ended with
	stop  func()     // tells the server to end
}

// slowly runs a test against a slowServer, over HTTP/1.1 and HTTP/2.
func slowly(t *testing.T, piece string, test func(*testing.T, slowServer)) {
	cert, key := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	issued(t, cert, key, 1)
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	for scheme, major := range map[string]int{"http": 1, "https": 2} {
		t.Run(scheme, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := slowServer{ended: make(chan error, 1)}
				var config Config
				slow := Writer{Name: "slow", Generate: func(ctx context.Context, r generate.Request, tell func(string) error) (_ generate.Result, err error) {
					for i := 0; i < r.MaxTokens && err == nil; i++ {
						select {
						case <-time.After(5 * time.Minute):
							err = tell(piece)
						case <-ctx.Done():
							err = ctx.Err()
						}
					}
					s.ended <- err
					return generate.Result{Reason: "length"}, err
				}}
				if major == 2 {
					config.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
				}
				l := &pipes{conns: make(chan net.Conn), closed: make(chan struct{})}
				ctx, stop := context.WithCancel(t.Context())
				served := make(chan error, 1)
				go func() { served <- NewWriting(new(repository.Repository), config, slow).Serve(ctx, l, time.Hour) }()
				s.stop = stop
				transport := &http.Transport{
					ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
					DialContext: func(context.Context, string, string) (net.Conn, error) {
						ours, theirs := net.Pipe()
						l.conns <- theirs
						return ours, nil
					},
				}
				s.post = func(body string) *http.Response {
					r, err := (&http.Client{Transport: transport}).Post(scheme+"://pipes"+completionsPath, "application/json", strings.NewReader(body))
					if err != nil || r.StatusCode != http.StatusOK || r.ProtoMajor != major {
						t.Fatalf("%v, %v", r, err)
					}
					return r
				}
				test(t, s)
				transport.CloseIdleConnections()
				stop()
				if err := <-served; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

const threePieces = `{"prompt":"a","max_tokens":3,"stream":true}`

func TestLongTextsOutlastTimeoutsAndTheEnd(t *testing.T) {
	slowly(t, "piece", func(t *testing.T, s slowServer) {
		whole := s.post(`{"prompt":"a","max_tokens":3}`)
		if _, err := io.ReadAll(whole.Body); errors.Join(err, <-s.ended) != nil {
			t.Errorf("an answer after 15 minutes: %v", err)
		}
		began := time.Now()
		r := s.post(threePieces)
		if took := time.Since(began); took != 5*time.Minute {
			t.Errorf("the first piece came after %v, and was written after 5m", took)
		}
		s.stop()
		got, err := io.ReadAll(r.Body)
		if err != nil || strings.Count(string(got), `"piece"`) != 3 || !strings.HasSuffix(string(got), "[DONE]\n\n") {
			t.Errorf("%v: %s", err, got)
		}
	})
}

func TestAClientThatLeavesEndsItsText(t *testing.T) {
	slowly(t, "piece", func(t *testing.T, s slowServer) {
		s.post(threePieces).Body.Close()
		left := time.Now()
		if err := <-s.ended; !errors.Is(err, context.Canceled) || time.Since(left) > time.Second {
			t.Errorf("the text ended with %v, %v after its client had left", err, time.Since(left))
		}
	})
}

func TestAClientThatDoesNotReadEndsItsText(t *testing.T) {
	slowly(t, strings.Repeat("x", 5<<20), func(t *testing.T, s slowServer) { // more than HTTP/2's window
		defer s.post(threePieces).Body.Close()
		stalled := time.Now()
		if err := <-s.ended; !errors.Is(err, context.Canceled) || time.Since(stalled) != time.Minute {
			t.Errorf("the text ended with %v after %v, want a minute", err, time.Since(stalled))
		}
	})
}
