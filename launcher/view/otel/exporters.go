package otel

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	library "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// variables gives the standard variables. The exporters read most of them from the process's environment.
type variables func(name string) (string, bool)

func (v variables) get(name string) string {
	value, _ := v(name)
	return strings.TrimSpace(value)
}

// of is a setting of the exporter of a signal, METRICS or TRACES, and the variable that has it.
func (v variables) of(signal, setting string) (value, name string) {
	if name = "OTEL_EXPORTER_OTLP_" + signal + "_" + setting; v.get(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + setting
	}
	return v.get(name), name
}

// protocol is "http" or "grpc", or "" for a signal that is not sent. Its errors never quote an endpoint, which
// may have a password.
func (v variables) protocol(signal string) (string, error) {
	endpoint, name := v.of(signal, "ENDPOINT")
	if endpoint == "" || !strings.Contains(cmp.Or(v.get("OTEL_"+signal+"_EXPORTER"), "otlp"), "otlp") {
		return "", nil
	}
	if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", fmt.Errorf("%s: want the URL of a collector, as http://localhost:4318", name)
	}
	switch protocol, name := v.of(signal, "PROTOCOL"); protocol {
	case "", "http/protobuf", "http/json": // a collector takes both at one address
		return "http", nil
	case "grpc":
		return protocol, nil
	default:
		return "", fmt.Errorf("%s=%s: want http/protobuf or grpc", name, protocol)
	}
}

// The exporters don't try again by themselves, because the view's pump does.

func metricExporter(ctx context.Context, protocol string) (sdkmetric.Exporter, error) {
	if protocol == "grpc" {
		return otlpmetricgrpc.New(ctx, otlpmetricgrpc.WithRetry(otlpmetricgrpc.RetryConfig{}))
	}
	return otlpmetrichttp.New(ctx, otlpmetrichttp.WithRetry(otlpmetrichttp.RetryConfig{}))
}

func spanExporter(ctx context.Context, protocol string) (sdktrace.SpanExporter, error) {
	if protocol == "grpc" {
		return otlptracegrpc.New(ctx, otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig{}))
	}
	return otlptracehttp.New(ctx, otlptracehttp.WithRetry(otlptracehttp.RetryConfig{}))
}

// complaints is the library's logger. Its own would write to standard error, with the values of headers.
type complaints struct {
	once sync.Once
	warn func(string)
}

// hear has the user read the library's first complaint about a variable, without its value.
func hear(warn func(string)) {
	c := &complaints{warn: warn}
	library.SetLogger(logr.New(c))
	library.SetErrorHandler(library.ErrorHandlerFunc(func(err error) { c.Error(err, "read them") }))
}

func (c *complaints) Error(_ error, action string, _ ...any) {
	c.once.Do(func() { c.warn("check the variables OTEL_*: the library failed to " + action) })
}

func (*complaints) Init(logr.RuntimeInfo)            {}
func (*complaints) Enabled(int) bool                 { return false }
func (*complaints) Info(int, string, ...any)         {}
func (c *complaints) WithValues(...any) logr.LogSink { return c }
func (c *complaints) WithName(string) logr.LogSink   { return c }
