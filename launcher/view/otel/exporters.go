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

// variables looks up the standard OTEL_* environment variables. The exporters read most of them directly from the
// process environment.
type variables func(name string) (string, bool)

func (v variables) get(name string) string {
	value, _ := v(name)
	return strings.TrimSpace(value)
}

// of returns an OTLP exporter setting, such as ENDPOINT, for a telemetry signal (METRICS or TRACES). It also
// returns the name of the environment variable that it read. A signal's own variable overrides the general one.
func (v variables) of(signal, setting string) (value, name string) {
	if name = "OTEL_EXPORTER_OTLP_" + signal + "_" + setting; v.get(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + setting
	}
	return v.get(name), name
}

// protocol returns the OTLP transport for a telemetry signal (METRICS or TRACES): "http", "grpc", or "" if the
// signal is disabled. Its errors never quote an endpoint, which may contain a password.
func (v variables) protocol(signal string) (string, error) {
	endpoint, name := v.of(signal, "ENDPOINT")
	if endpoint == "" || !strings.Contains(cmp.Or(v.get("OTEL_"+signal+"_EXPORTER"), "otlp"), "otlp") {
		return "", nil
	}
	if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", fmt.Errorf("%s: want the URL of a collector, such as http://localhost:4318", name)
	}
	switch protocol, name := v.of(signal, "PROTOCOL"); protocol {
	case "", "http/protobuf", "http/json": // a collector accepts both at the same address
		return "http", nil
	case "grpc":
		return protocol, nil
	default:
		return "", fmt.Errorf("%s=%s: want http/protobuf or grpc", name, protocol)
	}
}

// metricExporter returns an OTLP metric exporter for the protocol "http" or "grpc". It disables the exporter's
// retries, because package view retries failed calls.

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

// warningSink is the logger for the OpenTelemetry library. The default logger would print header values to standard
// error.
type warningSink struct {
	once sync.Once
	warn func(string)
}

// installLogger replaces the OpenTelemetry library's global logger. The library's first error is passed to warn as
// a hint to check the OTEL_* variables, without their values.
func installLogger(warn func(string)) {
	c := &warningSink{warn: warn}
	library.SetLogger(logr.New(c))
	library.SetErrorHandler(library.ErrorHandlerFunc(func(err error) { c.Error(err, "read them") }))
}

func (c *warningSink) Error(_ error, action string, _ ...any) {
	c.once.Do(func() { c.warn("check the OTEL_* variables: the OpenTelemetry library failed to " + action) })
}

func (*warningSink) Init(logr.RuntimeInfo)            {}
func (*warningSink) Enabled(int) bool                 { return false }
func (*warningSink) Info(int, string, ...any)         {}
func (c *warningSink) WithValues(...any) logr.LogSink { return c }
func (c *warningSink) WithName(string) logr.LogSink   { return c }
