// Package storetest provides an object store for tests that validates every request and injects faults on demand.
// It is backed by an in-process store, or by an external emulator if the -emulators flag is set.
package storetest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Bucket is the name of a Server's only bucket.
const Bucket = "ckpt"

// Schemes returns the URL schemes that Start supports.
func Schemes() []string { return []string{"s3", "gs", "az"} }

// A Fault is a failure to inject into a request.
type Fault int

// The faults that [Server.Disturb] can inject.
const (
	None      Fault = iota
	Busy            // rejected with 503 without reaching the store
	Lost            // executed, but the connection breaks before the response
	Broken          // the connection breaks in the middle of the response
	Hangs           // no response until the client disconnects
	Garbled         // one bit of the request body is flipped
	Forbidden       // the client lacks the permission
	Killed          // the store is killed during the request, and restarts
)

// A Server is an object store for tests, with one bucket and fakes of the services that issue its credentials.
type Server struct {
	*httptest.Server
	*issuer
	scheme   string
	store    http.Handler // backend, without faults or authentication
	emulator *emulator    // external emulator, if any
	killing  sync.RWMutex // held by Restart, and shared by writes to the backend

	mu    sync.Mutex
	fault func(n int, r *http.Request) Fault
	n     int
}

// connKey is the context key of a request's net.Conn.
type connKey struct{}

// New starts an S3 store. The caller must close it.
func New() *Server { return Start("s3") }

// Start starts a store for the given URL scheme. The caller must close it.
func Start(scheme string) *Server {
	dir, err := os.MkdirTemp("", "store")
	must(err)
	s := &Server{scheme: scheme, issuer: newIssuer(dir)}
	switch {
	case *emulators != "":
		s.emulator = startEmulator(scheme, dir)
		s.store = s.emulator.handler()
	case scheme == "gs":
		s.store = newMemory().gcs()
	case scheme == "az":
		s.store = newMemory().azure()
	default:
		backend := s3mem.New()
		must(backend.CreateBucket(Bucket))
		s.store = gofakes3.New(backend, gofakes3.WithLogger(gofakes3.StdLog(quiet()))).Server()
	}
	s.Server = httptest.NewUnstartedServer(s)
	s.Config.ErrorLog = quiet()
	s.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	s.Start()
	return s
}

func quiet() *log.Logger { return log.New(io.Discard, "", 0) }

// must panics on errors that only a broken machine causes, since a test cannot continue without its store.
func must(err error) {
	if err != nil {
		panic(fmt.Sprintf("storetest: %v", err))
	}
}

// Address returns the URL of a prefix in the server's bucket.
func (s *Server) Address(prefix string) string { return s.scheme + "://" + Bucket + "/" + prefix }

// Restart kills the store mid-operation and starts it again.
func (s *Server) Restart() {
	if s.emulator != nil {
		s.emulator.restart()
	}
	s.killing.Lock()
	defer s.killing.Unlock()
	s.CloseClientConnections()
}

// execute passes a request to the backend. A handler outlives Restart, unlike a killed process, so execute discards a
// write whose connection Restart has closed.
func (s *Server) execute(w http.ResponseWriter, r *http.Request) {
	if conn, ok := r.Context().Value(connKey{}).(net.Conn); ok && r.Method != http.MethodGet {
		s.killing.RLock()
		defer s.killing.RUnlock()
		if conn.SetWriteDeadline(time.Time{}) != nil { // fails only on a closed connection
			panic(http.ErrAbortHandler)
		}
	}
	s.store.ServeHTTP(w, r)
}

// Close stops the store and deletes its data.
func (s *Server) Close() {
	s.CloseClientConnections()
	s.Server.Close()
	if s.emulator != nil {
		s.emulator.kill(os.Kill)
	}
	must(os.RemoveAll(s.dir))
}

// Real reports whether the server is backed by an external emulator.
func (s *Server) Real() bool { return s.emulator != nil }

// Disturb installs a function that chooses the fault for each object request. n numbers the requests from 1.
func (s *Server) Disturb(fault func(n int, r *http.Request) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n, s.fault = 0, fault
}

// ServeHTTP handles a request. Tests that use simulated time call it directly, without a network.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h, pattern := s.routes.Handler(r); pattern != "" {
		h.ServeHTTP(w, r)
		return
	}
	switch fault := s.next(r); fault {
	case Busy:
		s.refuse(w, busy)
	case Forbidden:
		s.refuse(w, forbidden)
	case Lost:
		s.serve(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	case Killed:
		var restart sync.WaitGroup
		defer restart.Wait()
		restart.Go(s.Restart)
		s.serve(w, r)
	case Broken:
		answer := httptest.NewRecorder()
		s.serve(answer, r)
		for name, values := range answer.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(answer.Code)
		body := answer.Body.Bytes()
		_, _ = w.Write(body[:len(body)/2]) // the connection is about to be aborted
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	case Hangs:
		_, _ = io.Copy(io.Discard, r.Body) // the server detects a disconnect only after the body has been read
		<-r.Context().Done()
	case Garbled:
		body := readBody(r)
		if len(body) > 0 {
			body[len(body)/2] ^= 1
		}
		s.serve(w, r)
	default:
		s.serve(w, r)
	}
}

func (s *Server) next(r *http.Request) Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fault == nil {
		return None
	}
	s.n++
	return s.fault(s.n, r)
}

// readBody returns the request body, and replaces r.Body with a reader of the returned slice.
func readBody(r *http.Request) []byte {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}
