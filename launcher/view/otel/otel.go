// Package otel (implementation detail) exports a run's metrics and a trace to an OpenTelemetry collector. The trace
// shows the run's checkpoint saves and its generations (periods with a fixed set of ranks).
package otel

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"

	"github.com/gorun-ml/gorun/launcher/view"
)

const (
	scope = "github.com/gorun-ml/gorun"
	// defaultInterval is the metric export interval that the OpenTelemetry specification prescribes by default.
	defaultInterval = time.Minute
)

// sender is the [view.View] that exports a job's metrics and trace over OTLP. Its meter is nil if metrics are
// disabled, and its tracer is nil if traces are.
type sender struct {
	meter      *meter
	tracer     *tracer
	interval   time.Duration
	next       time.Time // time of the next metric export
	needsRetry bool      // the last export failed
	ended      bool      // the final batch has been consumed
}

// Open returns the OpenTelemetry view of a run, or an error that names an invalid variable. It makes no requests.
// lookup must agree with the process environment, which the library reads directly.
func Open(ctx context.Context, lookup func(string) (string, bool), warn func(string), run view.Run) (view.View, error) {
	v, s := variables(lookup), &sender{interval: defaultInterval}
	metrics, err := v.protocol("METRICS")
	if err != nil {
		return nil, err
	}
	traces, err := v.protocol("TRACES")
	if err != nil {
		return nil, err
	}
	if text := v.get("OTEL_METRIC_EXPORT_INTERVAL"); text != "" {
		ms, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("OTEL_METRIC_EXPORT_INTERVAL=%s: want milliseconds", text)
		}
		s.interval = time.Duration(ms) * time.Millisecond
	}
	s.next = time.Now().Add(s.interval)
	installLogger(warn)
	of, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "gorun"), attribute.String("service.instance.id", run.Job),
		attribute.String("gorun.program", valid(run.Program)), attribute.String("gorun.user", valid(run.User)),
	), resource.WithFromEnv())
	if err != nil {
		return nil, errors.New("OTEL_RESOURCE_ATTRIBUTES: want NAME=VALUE,NAME=VALUE")
	}
	if metrics != "" {
		exporter, err := metricExporter(ctx, metrics)
		if err != nil {
			return nil, err
		}
		if s.meter, err = newMeter(exporter, of); err != nil {
			return nil, errors.Join(err, s.shutdown(ctx))
		}
	}
	if traces != "" {
		exporter, err := spanExporter(ctx, traces)
		if err != nil {
			return nil, errors.Join(err, s.shutdown(ctx))
		}
		s.tracer = newTracer(exporter, of, run)
	}
	return s, nil
}

// Show adds a batch of steps and events to the metrics and the trace, and exports what is due. It retries any
// failed export before it consumes the batch, so that a redelivered batch is not counted twice.
func (s *sender) Show(ctx context.Context, b view.Batch) error {
	if s.needsRetry {
		if err := s.send(ctx); err != nil || s.ended {
			return err
		}
	}
	if s.meter != nil {
		s.meter.add(b)
	}
	if s.tracer != nil {
		s.tracer.add(b)
	}
	if s.ended = b.End != nil; s.ended {
		s.next = time.Time{}
		return s.send(ctx)
	}
	_ = s.send(ctx) // the next call reports any failure
	return nil
}

// send exports the finished spans, and the metrics if they are due. The two exports fail independently.
func (s *sender) send(ctx context.Context) (err error) {
	if s.meter != nil && !time.Now().Before(s.next) {
		if bad := s.meter.send(ctx); undelivered(bad) {
			err = bad
		} else {
			s.next = time.Now().Add(s.interval)
		}
	}
	if s.tracer != nil {
		bad := s.tracer.send(ctx)
		if err == nil {
			err = bad
		}
	}
	if s.needsRetry = err != nil; s.needsRetry {
		return fmt.Errorf("cannot send to the collector: %w", err)
	}
	return nil
}

// undelivered reports whether an export that returned err should be retried. OTLP forbids retrying after a partial
// success. That case is recognized by the error's text, because the library exports no type for it.
func undelivered(err error) bool {
	return err != nil && !strings.Contains(err.Error(), "OTLP partial success")
}

// valid converts text to valid UTF-8, as protocol buffers require.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// Close shuts down the exporters. If the job has not ended, because another coordinator replica takes over, it
// first exports the remaining data. That replica ends the job's span.
func (s *sender) Close(ctx context.Context) (err error) {
	if !s.ended {
		s.next = (time.Time{})
		if s.tracer != nil {
			s.tracer.leave(float64(time.Now().UnixMicro()) / 1e6)
		}
		err = s.send(ctx)
	}
	return errors.Join(err, s.shutdown(ctx))
}

func (s *sender) shutdown(ctx context.Context) (err error) {
	if s.meter != nil {
		err = s.meter.exporter.Shutdown(ctx)
	}
	if s.tracer != nil {
		err = errors.Join(err, s.tracer.exporter.Shutdown(ctx))
	}
	return err
}
