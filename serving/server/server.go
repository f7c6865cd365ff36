// Package server (implementation detail) serves inference requests over HTTP and gRPC. It implements the Open Inference
// Protocol (KServe V2), the KServe V1 protocol, the routes that cloud platforms require, and OpenAI's text generation
// API. Create a server with [New] and run it with [Server.Serve] or [Server.ServeRPC].
package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/audit"
	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/internal/openai"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/trace"
	"github.com/gorun-ml/gorun/serving/v2"
)

// Config configures a Server. Zero values select the defaults.
type Config struct {
	Version     string          // gorun's version
	Default     string          // model for requests that do not name one
	Body        int64           // maximum request size in bytes; default 64 MiB
	Bodies      int64           // maximum total bytes of requests in flight; default 1 GiB
	Connections int             // connection limit, at which the longest idle is closed; default 1,024
	Time        time.Duration   // timeout from a request's first byte to the start of the response; default 60 s
	Header      time.Duration   // timeout for reading a request's header; default 10 s
	Notice      time.Duration   // delay between failing readiness checks and closing the listener
	Token       string          // bearer token that requests must carry; empty for none
	Issuer      *Issuer         // issuer whose tokens are also accepted; nil for none
	TLS         *tls.Config     // nil disables TLS
	Routes      Routes          // paths for Vertex AI
	Log         *slog.Logger    // logs one line per request; nil for none
	Traces      *trace.Exporter // nil disables tracing
	Audit       *audit.Log      // records refusals, and explain and promote requests; nil for none
	Roles       *access.File    // nil gives every authenticated caller full access
	Rate        access.Rate     // rate limit for callers whose roles set none
	Round       *int            // decimal places of floats in responses; nil disables rounding
	VerbatimCSV bool            // don't escape CSV fields that a spreadsheet would run as formulas
}

// Routes holds the health and prediction paths that a hosting platform requires.
type Routes struct{ Health, Predict string }

// A Server serves the models of a repository.
type Server struct {
	config   Config
	models   *repository.Repository
	metrics  *metrics
	mux      *mux
	draining atomic.Bool
	token    atomic.Pointer[string] // replaces config.Token; nil until SetToken is called
	after    func(time.Duration) <-chan time.Time
	bodies   bodies
	began    time.Time
	writers  []Writer
	labeller Labeller       // nil without a prediction log
	drift    *drift.Monitor // nil for none
	limiter  access.Limiter

	explaining turns
}

// New returns a server for models.
func New(models *repository.Repository, c Config) *Server { return NewWriting(models, c) }

// NewWriting is like [New], but also serves the given text generation models. For their requests, Config.Time
// limits only the reading of the request and each individual write.
func NewWriting(models *repository.Repository, c Config, writers ...Writer) *Server {
	c.Body = cmp.Or(c.Body, 64<<20)
	c.Bodies = cmp.Or(c.Bodies, 1<<30)
	c.Connections = cmp.Or(c.Connections, 1024)
	c.Time = cmp.Or(c.Time, time.Minute)
	c.Header = cmp.Or(c.Header, 10*time.Second)
	s := &Server{config: c, models: models, metrics: newMetrics(models), mux: newMux(), after: time.After, began: time.Now(), writers: writers}
	for _, w := range writers {
		s.metrics.writer(w.Name, writerVersion)
	}
	if c.Roles != nil || c.Rate != (access.Rate{}) {
		s.metrics.countRefusals()
	}
	s.bodies.most, s.bodies.each = c.Bodies, c.Body
	s.routes()
	return s
}

// Observe returns the callback with which a version's queue reports its batches to the server's metrics.
func (s *Server) Observe(model, version string) func(queue.Work) {
	return s.metrics.batches(model, version)
}

// Handler returns the server's HTTP handler, including authentication, limits, logging and metrics.
func (s *Server) Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		traceparent := r.Header.Get("traceparent")
		ctx, span := s.config.Traces.Serve(r.Context(), r.Method, traceparent)
		ctx, q := withRequestInfo(ctx, r.Header.Get("X-Request-Id"), traceparent)
		seen := &recorder{ResponseWriter: w, status: http.StatusOK, about: q, writes: isGeneration(r)}
		q.from = r.RemoteAddr
		if refused := s.allowed(r, q); refused == nil {
			if !seen.writes {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, s.config.Time)
				defer cancel()
			}
			r = r.WithContext(ctx)
			r.Body = http.MaxBytesReader(seen, r.Body, s.config.Body)
			s.handler(r).ServeHTTP(seen, r)
		} else {
			refused.announce(w.Header())
			fail(seen, refused)
		}
		if s.config.Audit != nil {
			s.audit(q, r.Method, r.URL.Path, strconv.Itoa(seen.status))
		}
		endSpan(span, r, seen.status)
		s.metrics.answers.WithLabelValues("http", strconv.Itoa(seen.status)).Inc()
		s.metrics.request(q, reasonOf(seen.outcome(), q.why))
		if s.config.Log != nil && (seen.status != http.StatusOK || !s.routine(r)) {
			q.log(r.Context(), s.config.Log, slog.String("method", r.Method), slog.String("path", r.URL.Path),
				slog.Int("status", seen.status), slog.Int64("bytes", seen.bytes), slog.String("from", r.RemoteAddr))
		}
	})
}

// endSpan finishes the trace span of a request.
func endSpan(span *trace.Span, r *http.Request, status int) {
	if span == nil {
		return
	}
	span.Name = cmp.Or(r.Pattern, r.Method) // the route pattern, with its placeholders
	span.Text("http.request.method", r.Method)
	span.Text("url.path", r.URL.Path)
	span.Number("http.response.status_code", status)
	why := ""
	if status >= http.StatusInternalServerError {
		why = http.StatusText(status)
	}
	span.Done(why)
}

// responseTime is the extra time allowed for writing a response, so that a timeout error can still be sent.
const responseTime = 10 * time.Second

// Serve serves HTTP on l until ctx is done, and then shuts down gracefully. First it fails readiness checks and
// closes each connection after its response, but keeps serving for Config.Notice, so that load balancers can
// redirect traffic before any request fails. Then it stops accepting connections, and waits up to grace for
// connected clients and requests in flight to finish.
func (s *Server) Serve(ctx context.Context, l net.Listener, grace time.Duration) error {
	s.fitBodies(ram.Usable())
	h := &http.Server{
		Handler: s.Handler(), ReadHeaderTimeout: s.config.Header, ReadTimeout: s.config.Time,
		WriteTimeout: s.config.Time + responseTime, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), ConnContext: withConn, ConnState: trackState,
	}
	failed := make(chan error, 1)
	clients := newConnLimiter(l, s.config.Connections)
	go func() {
		if s.config.TLS == nil {
			failed <- h.Serve(clients)
			return
		}
		h.TLSConfig = s.config.TLS
		failed <- h.ServeTLS(clients, "", "") // the certificates are in TLSConfig
	}()
	if err := s.notice(ctx, failed); err != nil {
		return err
	}
	clients.end()
	<-failed // all established connections have been accepted
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	clients.drain(end)
	if err := h.Shutdown(end); err != nil {
		h.Close()
		return fmt.Errorf("requests were still in flight after %v and were cut off", grace)
	}
	return nil
}

// notice waits until ctx is done, and then begins the shutdown: it fails readiness checks and waits for
// Config.Notice, so that load balancers can redirect traffic. It returns early with any error received from the
// channel failed.
func (s *Server) notice(ctx context.Context, failed <-chan error) error {
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	s.draining.Store(true)
	if s.config.Notice > 0 {
		select {
		case err := <-failed:
			return err
		case <-s.after(s.config.Notice):
		}
	}
	return nil
}

// status returns the HTTP status for an error.
func status(err error) int {
	var stated *statusError
	var refused *refusal
	switch {
	case errors.As(err, &stated):
		return stated.status
	case errors.As(err, &refused):
		return refused.status
	case errors.As(err, new(*http.MaxBytesError)):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, errEncoding):
		return http.StatusUnsupportedMediaType
	case errors.As(err, new(*serving.BadRequest)), errors.As(err, new(*v2.NoOutputError)),
		errors.As(err, new(*openai.Error)), errors.As(err, new(*generate.RequestError)):
		return http.StatusBadRequest
	case errors.Is(err, repository.ErrUnknown):
		return http.StatusNotFound
	case errors.As(err, new(*v2.NotFiniteError)):
		return http.StatusUnprocessableEntity
	case overloaded(err), errors.Is(err, queue.ErrClosed):
		return http.StatusServiceUnavailable
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	case errors.Is(err, context.Canceled), errors.Is(err, io.ErrUnexpectedEOF):
		return http.StatusBadRequest // the client has disconnected and will not see it
	}
	return http.StatusInternalServerError
}

// overloaded reports whether err is caused by temporary overload.
func overloaded(err error) bool {
	return errors.Is(err, queue.ErrFull) || errors.Is(err, errBodies) || errors.Is(err, errTooManyClients) || errors.Is(err, generate.ErrBusy)
}

// recorder is an http.ResponseWriter that records the status and size of the response.
type recorder struct {
	http.ResponseWriter
	status int
	bytes  int64
	about  *requestInfo
	writes bool // whether this is a text generation request
}

// outcome returns the response status. For a stream that failed midway, it returns the status that corresponds to
// the error.
func (r *recorder) outcome() int {
	if r.status == http.StatusOK && r.about.why != nil {
		return status(r.about.why)
	}
	return r.status
}

// WriteHeader records and sends the status.
func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Write writes p and counts the bytes.
func (r *recorder) Write(p []byte) (int, error) {
	n, err := r.ResponseWriter.Write(p)
	r.bytes += int64(n)
	return n, err
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
