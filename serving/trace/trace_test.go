package trace

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

const (
	trace  = "4bf92f3577b34da6a3ce929d0e0e4736"
	parent = "00f067aa0ba902b7"
)

// flush sends e's spans and stops it.
func flush(t *testing.T, e *Exporter) {
	ctx, stop := context.WithCancel(t.Context())
	stop()
	e.Run(ctx)
}

func TestWhoseTraceItIs(t *testing.T) {
	e := New("", "digits", nil) // no span ends, so none is sent
	defer flush(t, e)
	for text, want := range map[string]struct {
		trace, parent string
		wanted        bool
	}{
		"00-" + trace + "-" + parent + "-01":      {trace, parent, true},
		"00-" + trace + "-" + parent + "-00":      {trace, parent, false},
		"01-" + trace + "-" + parent + "-03-more": {trace, parent, true},
		"":                                   {"", "", true},
		"ff-" + trace + "-" + parent + "-01": {"", "", true},
		"00-" + strings.Repeat("0", 32) + "-" + parent + "-01": {"", "", true},
		"00-" + strings.ToUpper(trace) + "-" + parent + "-01":  {"", "", true},
		"00-" + trace + "-" + parent + "x-01":                  {"", "", true},
	} {
		_, s := e.Serve(t.Context(), "POST", text)
		if got := Of(t.Context(), text); got != want.trace || (s != nil) != want.wanted || s != nil && s.Parent != want.parent {
			t.Errorf("%q: trace %q and span %+v, want %+v", text, got, s, want)
		}
	}
}

// TestSpansReachACollector sends more than a message holds, and the last ones at the end.
func TestSpansReachACollector(t *testing.T) {
	seen := make(map[string]Span)
	refuse := true
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refuse {
			refuse = false
			http.Error(w, "not now", http.StatusServiceUnavailable)
			return
		}
		text, err := io.ReadAll(r.Body)
		if err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s, %v", r.URL, err)
		}
		var message struct {
			ResourceSpans []struct{ ScopeSpans []struct{ Spans []Span } }
		}
		if err := json.Unmarshal(text, &message); err != nil {
			t.Error(err)
		}
		for _, s := range message.ResourceSpans[0].ScopeSpans[0].Spans {
			s.Trace, s.ID, s.Parent = strings.ToLower(s.Trace), strings.ToLower(s.ID), strings.ToLower(s.Parent) // OTLP allows either case
			seen[s.ID] = s
		}
	}))
	defer collector.Close()
	var said []string
	e := New(collector.URL+"/", "digits", func(line string) { said = append(said, line) })
	for range sdktrace.DefaultMaxExportBatchSize { // are lost
		_, s := e.Serve(t.Context(), "first", "")
		s.Done("")
	}
	ctx, outer := e.Serve(t.Context(), "POST", "00-"+trace+"-"+parent+"-01")
	inner := Inside(ctx, "digits")
	inner.Number("rows", 3)
	inner.Done("no such model")
	outer.Text("path", "/v2\xff")
	outer.Done("")
	if _, s := e.Serve(t.Context(), "POST", "00-"+trace+"-"+parent+"-00"); s != nil {
		t.Error("a span that nobody wants")
	}
	flush(t, e)
	if len(said) != 1 || !strings.HasPrefix(said[0], "cannot export traces: ") || !strings.Contains(said[0], "not now") {
		t.Errorf("said %q", said)
	}
	if len(seen) != 2 {
		t.Fatalf("%d spans came, want 2", len(seen))
	}
	a, b := seen[outer.ID], seen[inner.ID]
	if a.Trace != trace || a.Parent != parent || a.Kind != 2 || a.Status.Code != 0 || *a.Facts[0].Value.Text != "/v2\uFFFD" || a.Begin > a.End {
		t.Errorf("the request's span: %+v", a)
	}
	if b.Trace != trace || b.Parent != a.ID || b.Status.Message != "no such model" || *b.Facts[0].Value.Number != "3" {
		t.Errorf("the span inside: %+v", b)
	}
}

func TestNobodyTraces(t *testing.T) {
	var e *Exporter
	ctx, s := e.Serve(t.Context(), "POST", "")
	s.Text("a", "b")
	s.Done("")
	Inside(ctx, "x").Done("")
}

func TestHeadersReachACollector(t *testing.T) {
	got := make(chan string, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got <- r.Header.Get("Authorization") }))
	defer collector.Close()
	for headers, want := range map[string]string{"team=a, authorization=Basic%20YQ+==": "Basic YQ+==", "": "Basic YTpi"} {
		e := New(strings.Replace(collector.URL, "//", "//a:b@", 1), "gorun", func(line string) { t.Error(line) })
		if err := e.SetHeaders("Bearer hidden"); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%v, want a refusal without the value", err)
		}
		if err := e.SetHeaders(headers); err != nil {
			t.Fatal(err)
		}
		_, s := e.Serve(t.Context(), "POST", "")
		s.Done("")
		flush(t, e)
		if header := <-got; header != want {
			t.Errorf("Authorization: %q, want %q", header, want)
		}
	}
}
