// Package trace tells an OpenTelemetry collector which requests came, what was done for them, and
// how long that took: spans, as JSON over HTTP (https://opentelemetry.io/docs/specs/otlp/). The
// SDK would do it too, in 20 modules.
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

// Span is a piece of work. A nil one is not told.
type Span struct {
	to *Exporter

	Trace  string      `json:"traceId"`
	ID     string      `json:"spanId"`
	Parent string      `json:"parentSpanId,omitempty"`
	Name   string      `json:"name"`
	Kind   int         `json:"kind"` // 1 for a part, 2 for a request
	Begin  string      `json:"startTimeUnixNano"`
	End    string      `json:"endTimeUnixNano"`
	Facts  []Attribute `json:"attributes,omitempty"`
	Status struct {
		Code    int    `json:"code,omitempty"` // 2 for an error
		Message string `json:"message,omitempty"`
	} `json:"status"`
}

// Attribute is a fact about a span.
type Attribute struct {
	Key   string `json:"key"`
	Value struct {
		Text   *string `json:"stringValue,omitempty"`
		Number *string `json:"intValue,omitempty"`
	} `json:"value"`
}

type key struct{}

// Serve begins a span for a request, which goes on with its client's trace where traceparent says
// so, unless the client has decided that nobody wants to know.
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

// Of is the trace that a request belongs to: that of its span, or else of its client; empty for none.
func Of(ctx context.Context, traceparent string) string {
	if s, ok := ctx.Value(key{}).(*Span); ok {
		return s.Trace
	}
	trace, _, _ := parse(traceparent)
	return trace
}

// Inside begins a span for a part of the work that ctx is for.
func Inside(ctx context.Context, name string) *Span {
	outer, ok := ctx.Value(key{}).(*Span)
	if !ok {
		return nil
	}
	return &Span{to: outer.to, Trace: outer.Trace, ID: number(), Parent: outer.ID, Name: name, Kind: 1, Begin: now()}
}

// Text notes a fact.
func (s *Span) Text(key, value string) {
	if s != nil {
		a := Attribute{Key: key}
		a.Value.Text = &value
		s.Facts = append(s.Facts, a)
	}
}

// Number notes a fact.
func (s *Span) Number(key string, value int) {
	if s != nil {
		a, text := Attribute{Key: key}, strconv.Itoa(value)
		a.Value.Number = &text
		s.Facts = append(s.Facts, a)
	}
}

// Done ends the span. An empty why means that all went well.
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
	default: // the collector is slower than we are: requests don't wait for it
	}
}

// parse takes a traceparent apart (https://www.w3.org/TR/trace-context/). One that is none begins
// a new trace.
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
	flags, _ := strconv.ParseUint(parts[3], 16, 8) // is hexadecimal, see above
	return parts[1], parts[2], flags&1 == 1
}

// number is a random identifier.
func number() string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, 1+rand.Uint64N(1<<64-1)))
}

func now() string { return strconv.FormatInt(time.Now().UnixNano(), 10) }
