// Package server answers inference requests over HTTP: the Open Inference Protocol, version 2,
// what platforms speak, and OpenAI's routes for text, on one mux.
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

	"github.com/gorun-ml/gorun/internal/openai"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/audit"
	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/trace"
	"github.com/gorun-ml/gorun/serving/v2"
)

// Config is the limits of a server. Zero values mean the defaults.
type Config struct {
	Version     string          // of gorun
	Default     string          // the model of requests that name none
	Body        int64           // bytes of a request; 64 MiB
	Bodies      int64           // bytes of all requests that are under way; 1 GiB
	Connections int             // at once; 1,024; for another one the most silent is closed
	Time        time.Duration   // of a request, from its first byte until its answer begins; 60 s
	Header      time.Duration   // of a request's header; 10 s
	Notice      time.Duration   // between saying that the end is near and no longer listening
	Token       string          // that requests must bear; none if empty
	Issuer      *Issuer         // of further tokens that they may bear; nil for none
	TLS         *tls.Config     // nil for none
	Routes      Routes          // of Vertex AI
	Log         *slog.Logger    // a line a request; nil for none
	Traces      *trace.Exporter // nil for none
	Audit       *audit.Log      // gets refusals, and requests that explain or promote; nil for none
	Roles       *access.File    // nil lets all who are admitted do everything
	Rate        access.Rate     // of a caller whose roles state none
	Round       *int            // digits after the point of the floats in answers; nil for all
	VerbatimCSV bool            // CSV answers don't guard texts that a spreadsheet would run as formulas
}

// Routes are paths that a platform chooses.
type Routes struct{ Health, Predict string }

// Server answers for the models of a repository.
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
	labeller Labeller       // nil where no rows are kept
	drift    *drift.Monitor // nil for none
	limiter  access.Limiter

	explaining turns
}

// New makes a server for models.
func New(models *repository.Repository, c Config) *Server { return NewWriting(models, c) }

// NewWriting is New for models that write text too. For these, Config.Time bounds only the reading of a
// request, and each write.
func NewWriting(models *repository.Repository, c Config, writers ...Writer) *Server {
	if c.Body == 0 {
		c.Body = 64 << 20
	}
	if c.Bodies == 0 {
		c.Bodies = 1 << 30
	}
	if c.Connections == 0 {
		c.Connections = 1024
	}
	if c.Time == 0 {
		c.Time = time.Minute
	}
	if c.Header == 0 {
		c.Header = 10 * time.Second
	}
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

// Observe is for the queues of the repository's versions.
func (s *Server) Observe(model, version string) func(queue.Work) {
	return s.metrics.batches(model, version)
}

// Handler is the server's mux behind its limits.
func (s *Server) Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		traceparent := r.Header.Get("traceparent")
		ctx, span := s.config.Traces.Serve(r.Context(), r.Method, traceparent)
		ctx, q := inquire(ctx, r.Header.Get("X-Request-Id"), traceparent)
		seen := &recorder{ResponseWriter: w, status: http.StatusOK, about: q, writes: writes(r)}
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
			fail(seen, refused.status, refused)
		}
		if s.config.Audit != nil {
			s.account(q, r.Method, r.URL.Path, strconv.Itoa(seen.status))
		}
		tell(span, r, seen.status)
		s.metrics.answers.WithLabelValues("http", strconv.Itoa(seen.status)).Inc()
		s.metrics.request(q, reasonOf(seen.outcome(), q.why))
		if s.config.Log != nil && (seen.status != http.StatusOK || !s.routine(r)) {
			q.log(r.Context(), s.config.Log, slog.String("method", r.Method), slog.String("path", r.URL.Path),
				slog.Int("status", seen.status), slog.Int64("bytes", seen.bytes), slog.String("from", r.RemoteAddr))
		}
	})
}

// tell ends the span of a request.
func tell(span *trace.Span, r *http.Request, status int) {
	if span == nil {
		return
	}
	span.Name = cmp.Or(r.Pattern, r.Method) // the path with the names left open
	span.Text("http.request.method", r.Method)
	span.Text("url.path", r.URL.Path)
	span.Number("http.response.status_code", status)
	why := ""
	if status >= http.StatusInternalServerError {
		why = http.StatusText(status)
	}
	span.Done(why)
}

// answering is the time for an answer, which may be that the request took too long.
const answering = 10 * time.Second

// Serve answers on l until ctx ends. Then it says so, by its health and by closing connections
// after an answer, and goes on for Config.Notice, so that whoever sends requests here can
// turn elsewhere before one fails. After that it takes no new connection, answers all who have one
// and requests that are under way, at most for grace, and returns.
func (s *Server) Serve(ctx context.Context, l net.Listener, grace time.Duration) error {
	h := &http.Server{
		Handler: s.Handler(), ReadHeaderTimeout: s.config.Header, ReadTimeout: s.config.Time, WriteTimeout: s.config.Time + answering, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), ConnContext: meet, ConnState: follow,
	}
	failed := make(chan error, 1)
	clients := newCrowd(l, s.config.Connections)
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
	<-failed // all who have come are heard
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	clients.drain(end)
	if err := h.Shutdown(end); err != nil {
		h.Close()
		return fmt.Errorf("requests were still under way after %v: they were cut off", grace)
	}
	return nil
}

// notice returns when the server is to end and those who balance the load have had time to see it,
// or when it has failed.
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

// status is the HTTP status of an error.
func status(err error) int {
	var bad *serving.BadRequest
	var large *http.MaxBytesError
	var refused *refusal
	switch {
	case errors.As(err, &refused):
		return refused.status
	case errors.As(err, &large):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, errPacked):
		return http.StatusUnsupportedMediaType
	case errors.As(err, &bad), errors.As(err, new(*v2.NoOutputError)), errors.As(err, new(*openai.Error)), errors.As(err, new(*generate.RequestError)):
		return http.StatusBadRequest
	case errors.Is(err, repository.ErrUnknown):
		return http.StatusNotFound
	case errors.As(err, new(*v2.NotFiniteError)):
		return http.StatusUnprocessableEntity
	case passing(err), errors.Is(err, queue.ErrClosed):
		return http.StatusServiceUnavailable
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	case errors.Is(err, context.Canceled), errors.Is(err, io.ErrUnexpectedEOF):
		return http.StatusBadRequest // nobody reads it: the client has gone
	}
	return http.StatusInternalServerError
}

// passing tells whether an error is from more requests than there is room for.
func passing(err error) bool {
	return errors.Is(err, queue.ErrFull) || errors.Is(err, errBodies) || errors.Is(err, errCrowd) || errors.Is(err, generate.ErrBusy)
}

// recorder remembers what was answered.
type recorder struct {
	http.ResponseWriter
	status int
	bytes  int64
	about  *inquiry
	writes bool // the request is for text
}

// outcome is the status that was answered, or that a stream would have had, had it failed earlier.
func (r *recorder) outcome() int {
	if r.status == http.StatusOK && r.about.why != nil {
		return status(r.about.why)
	}
	return r.status
}

// WriteHeader remembers the status.
func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Write counts.
func (r *recorder) Write(p []byte) (int, error) {
	n, err := r.ResponseWriter.Write(p)
	r.bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController through.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
