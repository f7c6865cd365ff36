package otel

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

// maxSpans is the maximum number of spans per request.
const maxSpans = 512

// A tracer builds one OpenTelemetry trace for a job, with spans for the job, each generation (a period with fixed
// membership) and each checkpoint save. Other job events become span events of the generation in which they occur.
//
//	job        ├──────────────────────────────────┤
//	generation   ├───────────────┤├──────────────┤
//	save              ├──┤             ├──┤    ├─┤
type tracer struct {
	exporter sdktrace.SpanExporter
	tracer   trace.Tracer
	ended    []sdktrace.ReadOnlySpan // finished but not yet exported

	job, generation trace.Span // generation is nil between generations
	newest          uint64     // latest generation that has a span
}

func newTracer(exporter sdktrace.SpanExporter, of *resource.Resource, run view.Run) *tracer {
	t := &tracer{exporter: exporter}
	name := sha256.Sum256(fmt.Append(nil, run.Job, run.Started.UnixMicro()))
	t.tracer = sdktrace.NewTracerProvider(sdktrace.WithResource(of), sdktrace.WithIDGenerator(ids(name)), sdktrace.WithSpanProcessor(collector{t})).Tracer(scope)
	_, t.job = t.tracer.Start(context.Background(), "job", trace.WithTimestamp(run.Started), trace.WithAttributes(
		attribute.String("gorun.command", valid(run.Command)), attribute.String("gorun.code", run.Code), attribute.StringSlice("gorun.hosts", run.Hosts)))
	return t
}

// ids is an OpenTelemetry ID generator that derives the trace ID and the root span's ID from a hash of the job's
// name and start time. All coordinator replicas of a job therefore write to the same trace.
type ids [sha256.Size]byte

func (n ids) NewIDs(context.Context) (trace.TraceID, trace.SpanID) {
	return trace.TraceID(n[:16]), trace.SpanID(n[16:24])
}

func (ids) NewSpanID(context.Context, trace.TraceID) (id trace.SpanID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}

// collector is a span processor that buffers spans until they are exported.
type collector struct{ *tracer }

func (c collector) OnEnd(s sdktrace.ReadOnlySpan)                 { c.ended = append(c.ended, s) }
func (collector) OnStart(context.Context, sdktrace.ReadWriteSpan) {}
func (collector) ForceFlush(context.Context) error                { return nil }
func (collector) Shutdown(context.Context) error                  { return nil }

func (t *tracer) add(b view.Batch) {
	if len(b.Steps) > 0 && t.newest == 0 && (len(b.Events) == 0 || b.Steps[0].T < b.Events[0].T) {
		// The start of this generation was reported to another coordinator replica.
		t.enter(b.Steps[0].Generation, b.Steps[0].Size, b.Steps[0].T)
	}
	for _, e := range b.Events {
		switch e.Event {
		case control.EventGeneration:
			t.enter(e.Generation, e.Size, e.T)
		case control.EventSaved:
			t.start(t.current(), "save", e.T-e.Seconds, attribute.Int("gorun.step", e.Step), attribute.String("gorun.checkpoint", valid(e.Detail))).End(at(e.T))
			continue
		case control.EventFinished, control.EventEnd:
			t.leave(e.T)
		}
		t.current().AddEvent(e.Event, at(e.T), trace.WithAttributes(attribute.Int("gorun.step", e.Step), attribute.String("message", valid(journal.EventLine(e)))))
		if t.generation != nil && (e.Event == control.EventRankLost || e.Event == control.EventHostLost || e.Event == control.EventFailed) {
			t.generation.SetStatus(codes.Error, valid(journal.EventLine(e)))
		}
	}
	if b.End != nil {
		t.end(b.End)
	}
}

func (t *tracer) current() trace.Span {
	if t.generation != nil {
		return t.generation
	}
	return t.job
}

func (t *tracer) start(parent trace.Span, name string, when float64, facts ...attribute.KeyValue) trace.Span {
	_, span := t.tracer.Start(trace.ContextWithSpan(context.Background(), parent), name, at(when), trace.WithAttributes(facts...))
	return span
}

func (t *tracer) enter(generation uint64, ranks int, when float64) {
	if generation > t.newest {
		t.leave(when)
		t.newest = generation
		t.generation = t.start(t.job, "generation", when, attribute.Int64("gorun.generation", int64(generation)), attribute.Int("gorun.ranks", ranks))
	}
}

func (t *tracer) leave(when float64) {
	if t.generation != nil {
		t.generation.End(at(when))
		t.generation = nil
	}
}

func (t *tracer) end(v *job.Verdict) {
	t.leave(v.Started + v.Seconds)
	t.job.SetAttributes(attribute.Int("gorun.status", v.Status), attribute.Int("gorun.steps", v.Steps))
	if !v.OK {
		t.job.SetStatus(codes.Error, valid(v.Line()))
	}
	t.job.End(at(v.Started + v.Seconds))
}

func at(unix float64) trace.SpanEventOption {
	return trace.WithTimestamp(time.UnixMicro(int64(unix * 1e6)))
}

func (t *tracer) send(ctx context.Context) error {
	for len(t.ended) > 0 {
		n := min(len(t.ended), maxSpans)
		if err := t.exporter.ExportSpans(ctx, t.ended[:n]); undelivered(err) {
			return err
		}
		t.ended = t.ended[n:]
	}
	return nil
}
