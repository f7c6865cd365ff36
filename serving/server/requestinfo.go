package server

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/internal/openai"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/trace"
)

// requestInfo collects the details of a request for the log and the metrics. It is filled in as they become known.
type requestInfo struct {
	begin          time.Time
	model, version string        // the version requested; empty unless the request is an inference
	id, trace      string        // the client's request ID and trace ID
	rows           int           // or choices, for text generation
	tokens         openai.Usage  // for text generation
	took           time.Duration // time in the model, including queueing
	why            error         // why the request failed

	who, from string           // the caller's name, if any, and its address
	roles     access.Roles     // the caller's roles
	action    access.Action    // the permission that the request needs
	subject   string           // the model that action applies to; it may not exist
	exact     []serving.Tensor // the outputs before rounding; nil without rounding
	warnings  []string         // sent to the client with a successful response
}

type requestInfoKey struct{}

// withRequestInfo returns a context that carries a new requestInfo.
func withRequestInfo(ctx context.Context, id, traceparent string) (context.Context, *requestInfo) {
	q := &requestInfo{begin: time.Now(), id: id, trace: trace.Of(ctx, traceparent)}
	return context.WithValue(ctx, requestInfoKey{}, q), q
}

// infoFrom returns the requestInfo in ctx, or a throwaway value if there is none.
func infoFrom(ctx context.Context) *requestInfo {
	if q, ok := ctx.Value(requestInfoKey{}).(*requestInfo); ok {
		return q
	}
	return new(requestInfo)
}

// setVersion records which version the request is for.
func (q *requestInfo) setVersion(v *repository.Version) { q.model, q.version = v.Model, v.Name() }

// log writes the request's log line. The duration appears twice: in nanoseconds, as is usual for slog, and in
// milliseconds as took_ms.
func (q *requestInfo) log(ctx context.Context, to *slog.Logger, facts ...slog.Attr) {
	took := time.Since(q.begin)
	facts = append(facts, slog.Duration("took", took), slog.Float64("took_ms", float64(took.Microseconds())/1e3))
	for _, f := range []struct{ name, text string }{{"who", q.who}, {"model", q.model}, {"version", q.version}, {"id", q.id}, {"trace", q.trace}} {
		if f.text != "" {
			facts = append(facts, slog.String(f.name, f.text))
		}
	}
	if q.rows > 0 {
		facts = append(facts, slog.Int("rows", q.rows))
	}
	if q.tokens.Prompt > 0 {
		facts = append(facts, slog.Int("cached_tokens", q.tokens.Cached),
			slog.Int("prompt_tokens", q.tokens.Prompt), slog.Int("completion_tokens", q.tokens.Completion))
	}
	if q.why != nil {
		facts = append(facts, slog.String("error", q.why.Error()))
	}
	to.LogAttrs(ctx, slog.LevelInfo, "request", facts...)
}

// routine reports whether r is a health check, a metrics scrape or a poll of the model index. These arrive every
// few seconds and would flood the log.
func (s *Server) routine(r *http.Request) bool {
	path := r.URL.Path
	return path == "/v2/repository/index" || reads(r) && (path == "/metrics" || s.isHealth(path)) // the web page polls the first two
}
