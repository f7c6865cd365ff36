package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// metrics holds the server's Prometheus metrics. They use Triton's names, so that Triton dashboards work.
type metrics struct {
	registry   *prometheus.Registry
	answers    *prometheus.CounterVec
	succeeded  *prometheus.CounterVec
	failed     *prometheus.CounterVec
	rows       *prometheus.CounterVec
	executions *prometheus.CounterVec
	duration   *prometheus.CounterVec
	waited     *prometheus.CounterVec
	computed   *prometheus.CounterVec
	latency    *prometheus.HistogramVec
	read       *prometheus.CounterVec
	cached     *prometheus.CounterVec
	written    *prometheus.CounterVec
	firstToken *prometheus.HistogramVec
	limited    *prometheus.CounterVec // nil if no rate limit can apply
}

func newMetrics(models *repository.Repository) *metrics {
	labels := []string{"model", "version"}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	m := &metrics{
		registry:   prometheus.NewRegistry(),
		answers:    counter("gorun_responses_total", "Responses to all requests, by status", "protocol", "status"),
		succeeded:  counter("nv_inference_request_success", "Successful requests", labels...),
		failed:     counter("nv_inference_request_failure", "Requests that failed, by reason", append(labels, "reason")...),
		rows:       counter("nv_inference_count", "Rows that were computed", labels...),
		executions: counter("nv_inference_exec_count", "Batches that were computed", labels...),
		duration:   counter("nv_inference_request_duration_us", "Duration of successful requests, including queueing, in microseconds", labels...),
		waited:     counter("nv_inference_queue_duration_us", "Time that requests waited for a worker, in microseconds", labels...),
		computed: counter("nv_inference_compute_infer_duration_us",
			"Compute time of requests, each counted for the duration of its batch, in microseconds", labels...),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "gorun_request_seconds", Help: "Latency of successful requests, including queueing",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 18),
		}, labels),
		read:    counter("gorun_prompt_tokens_total", "Prompt tokens, including cached ones", labels...),
		cached:  counter("gorun_cached_prompt_tokens_total", "Prompt tokens that came from the prompt cache", labels...),
		written: counter("gorun_completion_tokens_total", "Tokens generated", labels...),
		firstToken: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "gorun_first_token_seconds", Help: "Time to first token, including queueing",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 16),
		}, labels),
	}
	m.registry.MustRegister(m.answers, m.succeeded, m.failed, m.rows, m.executions, m.duration, m.waited, m.computed,
		m.latency, m.read, m.cached, m.written, m.firstToken, pending{models})
	for _, code := range statuses {
		m.answers.WithLabelValues("http", strconv.Itoa(code))
	}
	for _, code := range codesOfRPC {
		m.answers.WithLabelValues("grpc", code.String())
	}
	return m
}

// The HTTP statuses and gRPC codes whose counters are exported as zero from the start, so that alerts see the first
// failure as an increase.
var (
	statuses = []int{
		http.StatusOK, http.StatusBadRequest, http.StatusUnauthorized, http.StatusNotFound, http.StatusMethodNotAllowed,
		http.StatusRequestTimeout, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
		http.StatusInternalServerError, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}
	codesOfRPC = []codes.Code{
		codes.OK, codes.Canceled, codes.InvalidArgument, codes.DeadlineExceeded, codes.NotFound, codes.ResourceExhausted,
		codes.Unimplemented, codes.Internal, codes.Unavailable, codes.Unauthenticated,
	}
)

// Register adds collectors to /metrics. It panics if a metric name is already registered.
func (s *Server) Register(series ...prometheus.Collector) { s.metrics.registry.MustRegister(series...) }

// request records the outcome of an inference request.
func (m *metrics) request(q *requestInfo, failure reason) {
	if q.version == "" {
		return
	}
	if q.tokens.Prompt > 0 { // even if the client has disconnected
		m.read.WithLabelValues(q.model, q.version).Add(float64(q.tokens.Prompt))
		m.cached.WithLabelValues(q.model, q.version).Add(float64(q.tokens.Cached))
		m.written.WithLabelValues(q.model, q.version).Add(float64(q.tokens.Completion))
	}
	if failure != "" {
		m.failed.WithLabelValues(q.model, q.version, string(failure)).Inc()
		return
	}
	m.succeeded.WithLabelValues(q.model, q.version).Inc()
	m.rows.WithLabelValues(q.model, q.version).Add(float64(q.rows))
	m.duration.WithLabelValues(q.model, q.version).Add(float64(q.took.Microseconds()))
	m.latency.WithLabelValues(q.model, q.version).Observe(q.took.Seconds())
}

// answeredRPC counts the status of a gRPC request. err is nil on success.
func (m *metrics) answeredRPC(err error) {
	m.answers.WithLabelValues("grpc", grpcstatus.Code(err).String()).Inc()
}

// A reason is Triton's label for why a request failed. It is empty on success.
type reason string

const (
	rejected  reason = "REJECTED" // the request is invalid
	full      reason = "QUEUE_FULL"
	cancelled reason = "CANCELED" // by the client
	other     reason = "OTHER"
)

// reasonOf returns the reason why an HTTP request failed.
func reasonOf(code int, why error) reason {
	switch {
	case code < http.StatusBadRequest:
		return ""
	case errors.Is(why, context.Canceled), errors.Is(why, io.ErrUnexpectedEOF):
		return cancelled
	case code == http.StatusServiceUnavailable:
		return full
	case code < http.StatusInternalServerError && code != http.StatusUnprocessableEntity:
		return rejected
	}
	return other
}

// reasonOfRPC returns the reason why a gRPC request failed.
func reasonOfRPC(code codes.Code) reason {
	switch code {
	case codes.OK:
		return ""
	case codes.Canceled:
		return cancelled
	case codes.Unavailable:
		return full
	case codes.InvalidArgument, codes.NotFound, codes.Unauthenticated:
		return rejected
	}
	return other
}

// begin initializes a version's request metrics to zero.
func (m *metrics) begin(model, version string) {
	for _, r := range []reason{rejected, full, cancelled, other} {
		m.failed.WithLabelValues(model, version, string(r))
	}
	m.succeeded.WithLabelValues(model, version)
	m.rows.WithLabelValues(model, version)
	m.duration.WithLabelValues(model, version)
	m.latency.WithLabelValues(model, version)
}

// writer initializes a text generation model's request and token metrics to zero.
func (m *metrics) writer(model, version string) {
	m.begin(model, version)
	m.read.WithLabelValues(model, version)
	m.cached.WithLabelValues(model, version)
	m.written.WithLabelValues(model, version)
	m.firstToken.WithLabelValues(model, version)
}

// batches returns a function that records the metrics of each batch of a version.
func (m *metrics) batches(model, version string) func(queue.Work) {
	m.begin(model, version)
	executions := m.executions.WithLabelValues(model, version)
	waited := m.waited.WithLabelValues(model, version)
	computed := m.computed.WithLabelValues(model, version)
	return func(w queue.Work) {
		executions.Inc()
		waited.Add(float64(w.Waited.Microseconds()))
		computed.Add(float64(w.Took.Microseconds()) * float64(w.Requests))
	}
}

// pending is the Prometheus collector for the number of requests in each model version's queue.
type pending struct{ models *repository.Repository }

var pendingRequests = prometheus.NewDesc("nv_inference_pending_request_count", "Requests waiting for a worker", []string{"model", "version"}, nil)

// Describe implements prometheus.Collector.
func (pending) Describe(to chan<- *prometheus.Desc) { to <- pendingRequests }

// Collect implements prometheus.Collector, using each version's queue length.
func (p pending) Collect(to chan<- prometheus.Metric) {
	for _, v := range p.models.List() {
		to <- prometheus.MustNewConstMetric(pendingRequests, prometheus.GaugeValue, float64(v.Queue.Waiting()), v.Model, v.Name())
	}
}
