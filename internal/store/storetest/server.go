// Package storetest is an object store for tests, which fails on demand: one in this process, or,
// with the flag -versitygw, a real one.
package storetest

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Bucket is the one that a Server has.
const Bucket = "ckpt"

// Who may use it, and where it is.
const key, secret, region = "key", "secret", "eu-test-1"

// Fault is what goes wrong with a request.
type Fault int

// The faults.
const (
	None   Fault = iota
	Busy         // it is refused with 503, unseen
	Lost         // it is done, and the answer is lost with the connection
	Broken       // the connection breaks in the middle of the answer
	Hangs        // there is no answer, until the client leaves
)

// Server is a store with one bucket.
type Server struct {
	*httptest.Server
	put     func(key string) error // an empty object, from behind
	gateway *gateway               // the real one, if any

	mu    sync.Mutex
	fault func(n int, r *http.Request) Fault
	n     int
}

// New starts a store. The caller closes it.
func New() *Server {
	s := &Server{}
	store := s.open()
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(store, w, r) }))
	s.Config.ErrorLog = quiet()
	s.Start()
	return s
}

func quiet() *log.Logger { return log.New(io.Discard, "", 0) }

// open gives the store itself, which never fails.
func (s *Server) open() http.Handler {
	if *program != "" {
		g, err := newGateway()
		must(err)
		must(g.start())
		s.gateway, s.put = g, g.put
		return g.handler()
	}
	backend := s3mem.New()
	must(backend.CreateBucket(Bucket))
	s.put = func(key string) error {
		_, err := backend.PutObject(Bucket, key, nil, strings.NewReader(""), 0, nil)
		return err
	}
	return known(gofakes3.New(backend, gofakes3.WithLogger(gofakes3.StdLog(quiet()))).Server())
}

// known refuses strangers, as versitygw does: gofakes3 doesn't ask who it is.
func known(store http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), " Credential="+key+"/") {
			http.Error(w, "<Error><Code>XAdminUserNotFound</Code><Message>unknown</Message></Error>", http.StatusNotFound)
			return
		}
		store.ServeHTTP(w, r)
	})
}

// must is for what only a broken machine does: a test can't go on without its store.
func must(err error) {
	if err != nil {
		panic(fmt.Sprintf("storetest: %v", err))
	}
}

// Restart kills the store in the middle of what it does, and starts it anew.
func (s *Server) Restart() {
	if s.gateway != nil {
		must(s.gateway.kill())
		must(s.gateway.start())
	}
	s.CloseClientConnections()
}

// Close ends the store, and what it has stored is gone.
func (s *Server) Close() {
	s.CloseClientConnections()
	s.Server.Close()
	if s.gateway != nil {
		must(s.gateway.remove())
	}
}

// Real says whether it is a real store, which looks at signatures.
func (s *Server) Real() bool { return s.gateway != nil }

// Fill stores empty objects, whose keys begin with prefix.
func (s *Server) Fill(prefix string, objects int) {
	for i := range objects {
		must(s.put(fmt.Sprint(prefix, i)))
	}
}

// Disturb has fault say what goes wrong with a request; n counts them from 1.
func (s *Server) Disturb(fault func(n int, r *http.Request) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n, s.fault = 0, fault
}

// Lookup is the environment of a client of it.
func (s *Server) Lookup(name string) (string, bool) {
	value, ok := map[string]string{
		"AWS_ENDPOINT_URL": s.URL, "AWS_REGION": region, "AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret,
	}[name]
	return value, ok
}

func (s *Server) serve(store http.Handler, w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	fault := None
	if s.fault != nil {
		s.n++
		fault = s.fault(s.n, r)
	}
	s.mu.Unlock()
	switch fault {
	case Busy:
		http.Error(w, "<Error><Code>SlowDown</Code><Message>later</Message></Error>", http.StatusServiceUnavailable)
	case Lost:
		store.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	case Broken:
		answer := httptest.NewRecorder()
		store.ServeHTTP(answer, r)
		for name, values := range answer.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(answer.Code)
		body := answer.Body.Bytes()
		_, _ = w.Write(body[:len(body)/2]) // it is about to break
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	case Hangs:
		_, _ = io.Copy(io.Discard, r.Body) // or it isn't noticed that the client leaves
		<-r.Context().Done()
	default:
		store.ServeHTTP(w, r)
	}
}
