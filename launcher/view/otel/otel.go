// Package otel sends a run to an OpenTelemetry collector: its metrics, and a trace of its generations and saves.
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
	// usualInterval is the time between two exports of metrics, as the specification has it.
	usualInterval = time.Minute
)

// sender is the view. Its meter or its tracer is nil where that signal is off.
type sender struct {
	meter    *meter
	tracer   *tracer
	interval time.Duration
	next     time.Time // when metrics are due
	owed     bool      // the last export has failed
	ended    bool      // the last batch was taken
}

// Open returns the view of a run, or says which variable makes no sense. It sends nothing. lookup must give
// what the process's environment has, which the library reads.
func Open(ctx context.Context, lookup func(string) (string, bool), warn func(string), run view.Run) (view.View, error) {
	v, s := variables(lookup), &sender{interval: usualInterval}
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
	hear(warn)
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

// Show takes a batch only once what came before is sent, so that one that comes again is not counted twice.
func (s *sender) Show(ctx context.Context, b view.Batch) error {
	if s.owed {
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
	_ = s.send(ctx) // the next call tells of a failure
	return nil
}

// send sends the spans that have ended, and the metrics where they are due. One may fail without the other.
func (s *sender) send(ctx context.Context) (err error) {
	if s.meter != nil && !time.Now().Before(s.next) {
		if bad := s.meter.send(ctx); undelivered(bad) {
			err = bad
		} else {
			s.next = time.Now().Add(s.interval)
		}
	}
	if s.tracer != nil {
		if bad := s.tracer.send(ctx); err == nil {
			err = bad
		}
	}
	if s.owed = err != nil; s.owed {
		return fmt.Errorf("can't send to the collector: %w", err)
	}
	return nil
}

// undelivered says whether an export is worth another try. The protocol forbids one where the collector has
// rejected a part, and the library has no exported type for that.
func undelivered(err error) bool {
	return err != nil && !strings.Contains(err.Error(), "OTLP partial success")
}

// valid is a text as protocol buffers take it.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// Close sends what this keeper knows, where another goes on. That one ends the job's span.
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
