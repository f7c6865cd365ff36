// Package trace (implementation detail) exports request spans to an OpenTelemetry collector, as OTLP JSON over HTTP
// (https://opentelemetry.io/docs/specs/otlp/). It avoids the OpenTelemetry SDK, which would add 20 module
// dependencies.
package trace

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// A Span is a timed operation in a trace. The methods of a nil Span do nothing.
type Span struct {
	to *Exporter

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

type key struct{}

// Serve starts a server span for a request. If traceparent is valid, the span continues the client's trace. The
// span is nil if the client chose not to sample the trace.
func (e *Exporter) Serve(ctx context.Context, name, traceparent string) (context.Context, *Span) {
	if e == nil {
		return ctx, nil
	}
	trace, parent, wanted := parse(traceparent)
	if !wanted {
		return ctx, nil
	}
	if trace == "" {
		trace = number() + number()
	}
	s := &Span{to: e, Trace: trace, ID: number(), Parent: parent, Name: name, Kind: 2, Begin: now()}
	return context.WithValue(ctx, key{}, s), s
}

// Of returns a request's trace ID, from the span in ctx or else from traceparent. It returns "" if there is none.
func Of(ctx context.Context, traceparent string) string {
	if s, ok := ctx.Value(key{}).(*Span); ok {
		return s.Trace
	}
	trace, _, _ := parse(traceparent)
	return trace
}

// Inside starts a child of the span in ctx. It returns nil if ctx has no span.
func Inside(ctx context.Context, name string) *Span {
	outer, ok := ctx.Value(key{}).(*Span)
	if !ok {
		return nil
	}
	return &Span{to: outer.to, Trace: outer.Trace, ID: number(), Parent: outer.ID, Name: name, Kind: 1, Begin: now()}
}

// Text adds a string attribute.
func (s *Span) Text(key, value string) {
	if s != nil {
		a := Attribute{Key: key}
		a.Value.Text = &value
		s.Facts = append(s.Facts, a)
	}
}

// Number adds an integer attribute.
func (s *Span) Number(key string, value int) {
	if s != nil {
		a, text := Attribute{Key: key}, strconv.Itoa(value)
		a.Value.Number = &text
		s.Facts = append(s.Facts, a)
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
	}
	select {
	case s.to.spans <- s:
	default: // drop the span rather than make requests wait for a slow collector
	}
}

// parse parses a traceparent header (https://www.w3.org/TR/trace-context/). An invalid header starts a new trace.
func parse(text string) (trace, parent string, wanted bool) {
	parts := strings.Split(text, "-")
	if len(parts) < 4 || len(parts[0]) != 2 || len(parts[1]) != 32 || len(parts[2]) != 16 || len(parts[3]) != 2 {
		return "", "", true
	}
	for _, p := range parts[:4] {
		if _, err := hex.DecodeString(p); err != nil || p != strings.ToLower(p) {
			return "", "", true
		}
	}
	if parts[0] == "ff" || strings.Trim(parts[1], "0") == "" || strings.Trim(parts[2], "0") == "" {
		return "", "", true
	}
	flags, _ := strconv.ParseUint(parts[3], 16, 8) // validated above
	return parts[1], parts[2], flags&1 == 1
}

// number returns a random nonzero 64-bit ID in hexadecimal.
func number() string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, 1+rand.Uint64N(1<<64-1)))
}

func now() string { return strconv.FormatInt(time.Now().UnixNano(), 10) }
