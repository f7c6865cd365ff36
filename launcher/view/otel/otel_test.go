package otel

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	metricsv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	tracesv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

// receiver is a fake collector for HTTP or gRPC.
type receiver struct {
	mu      sync.Mutex
	down    bool
	header  string
	service string
	metrics map[string]float64
	spans   []*tracev1.Span
}

type metricService struct {
	metricsv1.UnimplementedMetricsServiceServer
	*receiver
}

func (r metricService) Export(_ context.Context, q *metricsv1.ExportMetricsServiceRequest) (*metricsv1.ExportMetricsServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.metrics = map[string]float64{}
	for _, a := range q.ResourceMetrics[0].Resource.Attributes {
		if a.Key == "service.name" {
			r.service = a.Value.GetStringValue()
		}
	}
	for _, m := range q.ResourceMetrics[0].ScopeMetrics[0].Metrics {
		for _, p := range slices.Concat(m.GetSum().GetDataPoints(), m.GetGauge().GetDataPoints()) {
			name := m.Name
			for _, a := range p.Attributes {
				name += " " + a.Value.GetStringValue()
			}
			r.metrics[name] = p.GetAsDouble()
		}
	}
	return &metricsv1.ExportMetricsServiceResponse{}, nil
}

type traceService struct {
	tracesv1.UnimplementedTraceServiceServer
	*receiver
}

func (r traceService) Export(_ context.Context, q *tracesv1.ExportTraceServiceRequest) (*tracesv1.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans, q.ResourceSpans[0].ScopeSpans[0].Spans...)
	// A partial success must not cause the spans to be resent.
	return &tracesv1.ExportTraceServiceResponse{PartialSuccess: &tracesv1.ExportTracePartialSuccess{RejectedSpans: 1}}, nil
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body)
	r.mu.Lock()
	down := r.down
	r.header = req.Header.Get("Key")
	r.mu.Unlock()
	metrics, traces := &metricsv1.ExportMetricsServiceRequest{}, &tracesv1.ExportTraceServiceRequest{}
	switch {
	case down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case req.URL.Path == "/v1/metrics" && proto.Unmarshal(body, metrics) == nil:
		metricService{receiver: r}.Export(req.Context(), metrics)
	case req.URL.Path == "/v1/traces" && proto.Unmarshal(body, traces) == nil:
		traceService{receiver: r}.Export(req.Context(), traces)
	default:
		w.WriteHeader(http.StatusBadRequest)
	}
}

func (r *receiver) setDown(down bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.down = down
}

// listen starts a collector and makes it the only one configured in the environment.
func listen(t *testing.T, protocol string) *receiver {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
		}
	}
	r := &receiver{}
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
	if protocol != "grpc" {
		server := httptest.NewServer(r)
		t.Cleanup(server.Close)
		t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
		return r
	}
	ear, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	metricsv1.RegisterMetricsServiceServer(server, metricService{receiver: r})
	tracesv1.RegisterTraceServiceServer(server, traceService{receiver: r})
	go server.Serve(ear)
	t.Cleanup(server.Stop)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+ear.Addr().String())
	return r
}

// tree returns one line per span, with its start and end in seconds, its parent and its events.
func (r *receiver) tree() (lines []string) {
	for _, s := range r.spans {
		line := fmt.Sprintf("%s %d-%d", s.Name, s.StartTimeUnixNano/1e9, min(s.EndTimeUnixNano/1e9, 999))
		for _, parent := range r.spans {
			if slices.Equal(parent.SpanId, s.ParentSpanId) && slices.Equal(parent.TraceId, s.TraceId) {
				line += " in " + parent.Name
			}
		}
		for _, e := range s.Events {
			line += " " + e.Name
		}
		if s.Status.GetCode() == tracev1.Status_STATUS_CODE_ERROR {
			line += " !"
		}
		lines = append(lines, line)
	}
	return lines
}

var run = view.Run{Job: "3a85", Command: "gorun \xff", Started: time.Unix(100, 0)}

func open(t *testing.T) view.View {
	v, err := Open(t.Context(), os.LookupEnv, func(line string) { t.Error(line) }, run)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func finish(t *testing.T, v view.View, batches ...view.Batch) {
	t.Helper()
	for _, b := range batches {
		if err := v.Show(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if err := v.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

var (
	first = view.Batch{
		Steps: []journal.Metrics{{T: 102, Generation: 1, Size: 3, Step: 1, Loss: new(2.0), Samples: 8, ComputeMS: 500, Values: &control.Values{"a": 1}}},
		Events: []control.Event{
			{T: 101, Event: control.EventGeneration, Generation: 1, Size: 3},
			{T: 104, Event: control.EventSaved, Seconds: 2},
			{T: 105, Event: control.EventRankLost, Detail: "\xff"},
			{T: 106, Event: control.EventGeneration, Generation: 2, Size: 2},
		},
	}
	last = view.Batch{
		Steps:  []journal.Metrics{{T: 107, Generation: 2, Size: 2, Step: 2, Loss: new(1.5), Samples: 8, ComputeMS: 250}},
		Events: []control.Event{{T: 108, Event: control.EventFinished}, {T: 109, Event: control.EventEnd}},
		End:    &job.Verdict{OK: true, Started: 100, Seconds: 9},
	}
)

func (r *receiver) wantJob(t *testing.T) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	want := []string{"save 102-104 in generation", "generation 101-106 in job generation rank-lost !", "generation 106-108 in job generation", "job 100-109 finished end"}
	if got := r.tree(); !slices.Equal(got, want) {
		t.Errorf("spans\n%q, want\n%q", got, want)
	}
	for name, want := range map[string]float64{
		"gorun_steps_total": 2, "gorun_samples_total": 16, "gorun_step_seconds_total compute": 0.75, "gorun_loss": 1.5,
		"gorun_step": 2, "gorun_ranks": 2, "gorun_generation": 2, "gorun_ranks_lost_total": 1, "gorun_value a": 1,
	} {
		if got := r.metrics[name]; got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
}

func TestAJobIsATraceAndMetrics(t *testing.T) {
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		r := listen(t, protocol)
		finish(t, open(t), first, last)
		r.wantJob(t)
		if r.service != "gorun" {
			t.Errorf("the service is %q", r.service)
		}
	}
}

func TestNothingIsLostOrCountedTwiceWhileACollectorIsDown(t *testing.T) {
	r := listen(t, "")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "key=secret")
	t.Setenv("OTEL_SERVICE_NAME", "mine")
	v := open(t)
	r.setDown(true)
	if taken, again := v.Show(t.Context(), first), v.Show(t.Context(), last); taken != nil || !strings.HasPrefix(fmt.Sprint(again), "cannot send to the collector: ") {
		t.Errorf("the errors are %v and %v, want one for the batch that was not taken", taken, again)
	}
	r.setDown(false)
	finish(t, v, last)
	r.wantJob(t)
	if r.header != "secret" || r.service != "mine" {
		t.Errorf("the header is %q, the service %q", r.header, r.service)
	}
}

func TestKeepersShareOneTrace(t *testing.T) {
	r := listen(t, "")
	t.Setenv("OTEL_METRICS_EXPORTER", "none")
	finish(t, open(t), first)
	finish(t, open(t), last)
	want := []string{"generation 106-999 in job generation", "generation 107-108 in job", "job 100-109 finished end"}
	if got := r.tree()[2:]; !slices.Equal(got, want) || r.metrics != nil {
		t.Errorf("spans\n%q, want\n%q; metrics %v", got, want, r.metrics)
	}
}

func TestBadVariablesCostOneLineWithoutSecrets(t *testing.T) {
	for name, value := range map[string]string{
		"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "ann:secret@collector", "OTEL_EXPORTER_OTLP_PROTOCOL": "pigeon", "OTEL_METRIC_EXPORT_INTERVAL": "5s",
		"OTEL_RESOURCE_ATTRIBUTES": "secret", "OTEL_EXPORTER_OTLP_HEADERS": "Bearer secret",
	} {
		listen(t, "")
		t.Setenv(name, value)
		var lines []string
		v, err := Open(t.Context(), os.LookupEnv, func(line string) { lines = append(lines, line) }, run)
		if err != nil {
			lines = append(lines, err.Error())
		} else {
			finish(t, v)
		}
		if len(lines) != 1 || !strings.Contains(lines[0], "OTEL_") || strings.Contains(lines[0], "secret") {
			t.Errorf("%s=%s: %q", name, value, lines)
		}
	}
}
