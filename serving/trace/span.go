// Package trace (implementation detail) exports request spans to an OpenTelemetry collector over HTTP, with the
// OpenTelemetry SDK.
package trace

import (
	"context"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	oteltrace "go.opentelemetry.io/otel/trace"
)

// A Span is a timed operation in a trace. Its Name may be changed until Done. The methods of a nil Span do
// nothing.
type Span struct {
	sdk oteltrace.Span

	Trace  string      `json:"traceId"`
	ID     string      `json:"spanId"`
	Parent string      `json:"parentSpanId,omitempty"`
	Name   string      `json:"name"`
	Kind   int         `json:"kind"` // 1 for internal, 2 for server
	Begin  string      `json:"startTimeUnixNano"`
	End    string      `json:"endTimeUnixNano"`
	Facts  []Attribute `json:"attributes,omitempty"`
	Status struct {
		Code    int    `json:"code,omitempty"` // 2 for an error
		Message string `json:"message,omitempty"`
	} `json:"status"`
}

// An Attribute is a key-value pair attached to a span.
type Attribute struct {
	Key   string `json:"key"`
	Value struct {
		Text   *string `json:"stringValue,omitempty"`
		Number *string `json:"intValue,omitempty"`
	} `json:"value"`
}

const scope = "github.com/gorun-ml/gorun/serving"

// Serve starts a server span for a request. If traceparent is valid, the span continues the client's trace. The
// span is nil if the client chose not to sample the trace.
func (e *Exporter) Serve(ctx context.Context, name, traceparent string) (context.Context, *Span) {
	if e == nil {
		return ctx, nil
	}
	return start(extract(ctx, traceparent), e.provider, name, oteltrace.SpanKindServer)
}

// Of returns a request's trace ID, from the span in ctx or else from traceparent. It returns "" if there is none.
func Of(ctx context.Context, traceparent string) string {
	if c := oteltrace.SpanContextFromContext(extract(ctx, traceparent)); c.IsValid() {
		return c.TraceID().String()
	}
	return ""
}

// Inside starts a child of the span in ctx. It returns nil if ctx has no span.
func Inside(ctx context.Context, name string) *Span {
	outer := oteltrace.SpanFromContext(ctx)
	if !outer.IsRecording() {
		return nil
	}
	_, s := start(ctx, outer.TracerProvider(), name, oteltrace.SpanKindInternal)
	return s
}

// extract returns ctx with the client's span, if traceparent is valid.
func extract(ctx context.Context, traceparent string) context.Context {
	if traceparent == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
}

func start(ctx context.Context, provider oteltrace.TracerProvider, name string, kind oteltrace.SpanKind) (context.Context, *Span) {
	inner, sdk := provider.Tracer(scope).Start(ctx, name, oteltrace.WithSpanKind(kind))
	if !sdk.IsRecording() {
		return ctx, nil
	}
	c := sdk.SpanContext()
	s := &Span{sdk: sdk, Trace: c.TraceID().String(), ID: c.SpanID().String(), Name: name, Kind: int(kind), Begin: now()}
	if parent := oteltrace.SpanContextFromContext(ctx); parent.IsValid() {
		s.Parent = parent.SpanID().String()
	}
	return inner, s
}

// Text adds a string attribute.
func (s *Span) Text(key, value string) {
	if s != nil {
		a := Attribute{Key: key}
		a.Value.Text = &value
		s.Facts = append(s.Facts, a)
		s.sdk.SetAttributes(attribute.String(key, valid(value)))
	}
}

// Number adds an integer attribute.
func (s *Span) Number(key string, value int) {
	if s != nil {
		a, text := Attribute{Key: key}, strconv.Itoa(value)
		a.Value.Number = &text
		s.Facts = append(s.Facts, a)
		s.sdk.SetAttributes(attribute.Int(key, value))
	}
}

// Done ends the span. why is the error message, or empty on success.
func (s *Span) Done(why string) {
	if s == nil {
		return
	}
	s.End = now()
	if why != "" {
		s.Status.Code, s.Status.Message = 2, why
		s.sdk.SetStatus(codes.Error, valid(why))
	}
	s.sdk.SetName(valid(s.Name))
	s.sdk.End()
}

// valid converts text to valid UTF-8, as OTLP requires of every string in a batch.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func now() string { return strconv.FormatInt(time.Now().UnixNano(), 10) }
