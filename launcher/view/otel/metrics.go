package otel

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

// totals holds a job's running counters and latest values. The OpenTelemetry instruments read them at export time,
// so that a training step costs only a few additions.
type totals struct {
	steps, samples, lost int
	ms                   [len(journal.PartNames)]float64
	last                 journal.Metrics
	values               *control.Values
	ranks                int
	generation           uint64
}

func (t *totals) add(b view.Batch) {
	for i := range b.Steps {
		m := &b.Steps[i]
		t.steps, t.samples, t.last, t.values = t.steps+1, t.samples+m.Samples, *m, control.Merged(t.values, m.Values)
		for part, ms := range m.Parts() {
			t.ms[part] += ms
		}
		t.enter(m.Generation, m.Size)
	}
	for _, e := range b.Events {
		switch e.Event {
		case control.EventRankLost:
			t.lost++
		case control.EventGeneration:
			t.enter(e.Generation, e.Size)
		}
	}
	if b.End != nil {
		t.values = control.Merged(t.values, b.End.Values)
	}
}

func (t *totals) enter(generation uint64, ranks int) {
	if generation > t.generation {
		t.generation, t.ranks = generation, ranks
	}
}

// instruments registers the metrics, under the same names as for Prometheus.
func (t *totals) instruments(meter metric.Meter) (err error) {
	callback := func(observe func(metric.Float64Observer)) metric.Float64ObservableOption {
		return metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			observe(o)
			return nil
		})
	}
	counter := func(name, help string, observe func(metric.Float64Observer)) {
		_, bad := meter.Float64ObservableCounter(name, metric.WithDescription(help), callback(observe))
		err = errors.Join(err, bad)
	}
	gauge := func(name, help string, observe func(metric.Float64Observer)) {
		_, bad := meter.Float64ObservableGauge(name, metric.WithDescription(help), callback(observe))
		err = errors.Join(err, bad)
	}
	number := func(n *int) func(metric.Float64Observer) {
		return func(o metric.Float64Observer) { o.Observe(float64(*n)) }
	}
	counter("gorun_steps_total", "Number of completed steps.", number(&t.steps))
	counter("gorun_samples_total", "Number of samples in completed steps.", number(&t.samples))
	counter("gorun_ranks_lost_total", "Number of ranks lost.", number(&t.lost))
	counter("gorun_step_seconds_total", "Step time by phase, averaged over ranks.", func(o metric.Float64Observer) {
		for i, part := range journal.PartNames {
			o.Observe(t.ms[i]/1e3, metric.WithAttributes(attribute.String("part", part)))
		}
	})
	gauge("gorun_step", "Number of the latest step.", number(&t.last.Step))
	gauge("gorun_ranks", "Number of ranks in the current generation.", number(&t.ranks))
	gauge("gorun_generation", "Current generation.", func(o metric.Float64Observer) { o.Observe(float64(t.generation)) })
	gauge("gorun_loss", "Loss of the latest step, if it is finite.", func(o metric.Float64Observer) {
		if t.last.Loss != nil {
			o.Observe(*t.last.Loss)
		}
	})
	gauge("gorun_value", "Latest value of each metric that the program reports.", func(o metric.Float64Observer) {
		if t.values != nil {
			for name, value := range *t.values {
				o.Observe(value, metric.WithAttributes(attribute.String("name", name)))
			}
		}
	})
	return err
}

// A meter exports a job's counters and gauges to an OpenTelemetry collector.
type meter struct {
	totals
	reader   *sdkmetric.ManualReader
	exporter sdkmetric.Exporter
}

func newMeter(exporter sdkmetric.Exporter, of *resource.Resource) (*meter, error) {
	m := &meter{exporter: exporter, reader: sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(exporter.Temporality))}
	return m, m.instruments(sdkmetric.NewMeterProvider(sdkmetric.WithReader(m.reader), sdkmetric.WithResource(of)).Meter(scope))
}

func (m *meter) send(ctx context.Context) error {
	var now metricdata.ResourceMetrics
	if err := m.reader.Collect(ctx, &now); err != nil {
		return err
	}
	return m.exporter.Export(ctx, &now)
}
