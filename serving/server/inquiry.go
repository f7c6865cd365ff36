package server

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/gorun-ml/gorun/internal/openai"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/trace"
)

// inquiry is what the log and the metrics tell of a request, as far as it is known.
type inquiry struct {
	begin          time.Time
	model, version string        // that was asked; empty for all that is no inference
	id, trace      string        // by which its client knows it
	rows           int           // or choices of text
	tokens         openai.Usage  // of a request for text
	took           time.Duration // by the model, waiting included
	why            error         // it failed

	who, from string           // the caller's name, if any, and address
	roles     access.Roles     // the caller's
	action    access.Action    // that the request needs
	subject   string           // the model that it needs it for, which may not exist
	exact     []serving.Tensor // the outputs before they were rounded; nil if they weren't
	warnings  []string         // for the client, about an answer that it gets
}

type inquiryKey struct{}

// inquire begins to note what a request is about.
func inquire(ctx context.Context, id, traceparent string) (context.Context, *inquiry) {
	q := &inquiry{begin: time.Now(), id: id, trace: trace.Of(ctx, traceparent)}
	return context.WithValue(ctx, inquiryKey{}, q), q
}

// about is the note on a request; one that nobody reads where there is none.
func about(ctx context.Context) *inquiry {
	if q, ok := ctx.Value(inquiryKey{}).(*inquiry); ok {
		return q
	}
	return new(inquiry)
}

// asks notes which version a request is for.
func (q *inquiry) asks(v *repository.Version) { q.model, q.version = v.Model, v.Name() }

// log writes the line of a request. The time is told twice: in nanoseconds, as slog does, and with
// its unit.
func (q *inquiry) log(ctx context.Context, to *slog.Logger, facts ...slog.Attr) {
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
		facts = append(facts, slog.Int("prompt_tokens", q.tokens.Prompt), slog.Int("completion_tokens", q.tokens.Completion))
	}
	if q.why != nil {
		facts = append(facts, slog.String("error", q.why.Error()))
	}
	to.LogAttrs(ctx, slog.LevelInfo, "request", facts...)
}

// routine tells whether a request is one of those that machines send every few seconds, and that
// would fill the log.
func (s *Server) routine(r *http.Request) bool {
	path := r.URL.Path
	return path == "/v2/repository/index" || reads(r) && (path == "/metrics" || s.isHealth(path)) // the page asks for the first two
}
