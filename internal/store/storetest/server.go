// Package storetest is an object store for tests, which checks every request and fails on demand.
// Behind the checks is a store in this process, or a real one if the flag -emulators is given.
package storetest

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Bucket is the one that a Server has.
const Bucket = "ckpt"

// Schemes are those of the stores that Start knows.
func Schemes() []string { return []string{"s3", "gs", "az"} }

// Fault is what goes wrong with a request.
type Fault int

// The faults.
const (
	None      Fault = iota
	Busy            // it is refused with 503, unseen
	Lost            // it is done, and the answer is lost with the connection
	Broken          // the connection breaks in the middle of the answer
	Hangs           // there is no answer, until the client leaves
	Garbled         // a bit of its body flips on the way
	Forbidden       // its sender lacks the permission
	Killed          // the store is killed while it has the request, and starts anew
)

// Server is a store with one bucket, and the services that issue credentials for it.
type Server struct {
	*httptest.Server
	*issuer
	scheme   string
	store    http.Handler // never fails, and asks nobody who it is
	emulator *emulator    // the real one, if any

	mu    sync.Mutex
	fault func(n int, r *http.Request) Fault
	n     int
}

// New starts a store that speaks S3's protocol. The caller closes it.
func New() *Server { return Start("s3") }

// Start starts a store for addresses of a scheme. The caller closes it.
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
	s.Start()
	return s
}

func quiet() *log.Logger { return log.New(io.Discard, "", 0) }

// must is for what only a broken machine does: a test can't go on without its store.
func must(err error) {
	if err != nil {
		panic(fmt.Sprintf("storetest: %v", err))
	}
}

// Address is that of a prefix in its bucket.
func (s *Server) Address(prefix string) string { return s.scheme + "://" + Bucket + "/" + prefix }

// Restart kills the store in the middle of what it does, and starts it anew.
func (s *Server) Restart() {
	if s.emulator != nil {
		s.emulator.restart()
	}
	s.CloseClientConnections()
}

// Close ends the store, and what it has stored is gone.
func (s *Server) Close() {
	s.CloseClientConnections()
	s.Server.Close()
	if s.emulator != nil {
		s.emulator.kill(os.Kill)
	}
	must(os.RemoveAll(s.dir))
}

// Real says whether a real store is behind the checks.
func (s *Server) Real() bool { return s.emulator != nil }

// Disturb has fault say what goes wrong with a request for objects; n counts them from 1.
func (s *Server) Disturb(fault func(n int, r *http.Request) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n, s.fault = 0, fault
}

// ServeHTTP lets a test in simulated time do without the network.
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
		_, _ = w.Write(body[:len(body)/2]) // it is about to break
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	case Hangs:
		_, _ = io.Copy(io.Discard, r.Body) // or it isn't noticed that the client leaves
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

// readBody returns the bytes that r.Body gives from now on.
func readBody(r *http.Request) []byte {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}
