package trace

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// An Exporter sends trace spans to an OpenTelemetry collector.
type Exporter struct {
	provider  *sdktrace.TracerProvider
	collector collector
}

const (
	maxQueued    = 4096 // further spans are dropped, so that requests never wait for the collector
	sendEvery    = 2 * time.Second
	flushTimeout = 10 * time.Second
)

// New returns an Exporter for the collector at url, such as http://localhost:4318. say is called once per outage if
// the collector cannot be reached. The caller must call Run, which stops the Exporter.
func New(url, service string, say func(line string)) *Exporter {
	e := &Exporter{collector: collector{url: strings.TrimSuffix(url, "/") + "/v1/traces", say: say, headers: map[string]string{}}}
	e.provider = sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(&e.collector, sdktrace.WithMaxQueueSize(maxQueued), sdktrace.WithBatchTimeout(sendEvery)),
		sdktrace.WithResource(resource.NewSchemaless(attribute.String("service.name", service))),
	)
	return e
}

// SetHeaders adds headers to each request, written as in OTEL_EXPORTER_OTLP_HEADERS: NAME=VALUE,NAME=VALUE
// with percent-encoded values. Call it before the first span. The error quotes no value, since it may be a secret.
func (e *Exporter) SetHeaders(list string) error {
	clear(e.collector.headers)
	for pair := range strings.SplitSeq(list, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		name, value, found := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		if name = strings.TrimSpace(name); !found || err != nil || name == "" || strings.ContainsAny(name, " :") || strings.ContainsAny(value, "\r\n") {
			return errors.New("want NAME=VALUE,NAME=VALUE, with percent-encoded values")
		}
		e.collector.headers[http.CanonicalHeaderKey(name)] = value
	}
	return nil
}

// Run waits until ctx is done, and then sends the remaining spans and stops the Exporter.
func (e *Exporter) Run(ctx context.Context) {
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	_ = e.provider.Shutdown(ctx) // the collector reports failed exports
}

// A collector is the SDK's OTLP exporter, created at the first export, when the headers are known. It reports failures
// itself, because the SDK would print each one to standard error.
type collector struct {
	url     string
	headers map[string]string
	say     func(line string)
	otlp    sdktrace.SpanExporter
	failing bool
}

func (c *collector) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	err := c.open(ctx)
	if err == nil {
		err = c.otlp.ExportSpans(ctx, spans)
	}
	if err != nil && !c.failing {
		c.say("cannot export traces: " + strings.Join(strings.Fields(err.Error()), " "))
	}
	c.failing = err != nil
	return nil
}

// Shutdown has nothing to do, since an HTTP exporter holds no connection of its own.
func (c *collector) Shutdown(context.Context) error { return nil }

func (c *collector) open(ctx context.Context) error {
	if c.otlp != nil {
		return nil
	}
	u, err := url.Parse(c.url)
	if err != nil { // the SDK would fall back to localhost
		return errors.New("the collector's URL is invalid")
	}
	if password, _ := u.User.Password(); u.User != nil && c.headers["Authorization"] == "" { // the SDK ignores them in a URL
		c.headers["Authorization"] = "Basic " + base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password))
	}
	otlp, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(c.url), otlptracehttp.WithHeaders(c.headers),
		otlptracehttp.WithEncoding(otlptracehttp.EncodingJSON), otlptracehttp.WithRetry(otlptracehttp.RetryConfig{}))
	if err == nil {
		c.otlp = otlp
	}
	return err
}
