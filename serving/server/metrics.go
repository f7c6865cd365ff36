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

// metrics counts what has been answered, under the names that dashboards for Triton know.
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
	written    *prometheus.CounterVec
	firstToken *prometheus.HistogramVec
	limited    *prometheus.CounterVec // nil where no rate can be set
}

func newMetrics(models *repository.Repository) *metrics {
	labels := []string{"model", "version"}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	m := &metrics{
		registry:   prometheus.NewRegistry(),
		answers:    counter("gorun_responses_total", "Answers to all requests, by status", "protocol", "status"),
		succeeded:  counter("nv_inference_request_success", "Requests that were answered", labels...),
		failed:     counter("nv_inference_request_failure", "Requests that failed, by reason", append(labels, "reason")...),
		rows:       counter("nv_inference_count", "Rows that were computed", labels...),
		executions: counter("nv_inference_exec_count", "Batches that were computed", labels...),
		duration:   counter("nv_inference_request_duration_us", "Time of answered requests, waiting included, in microseconds", labels...),
		waited:     counter("nv_inference_queue_duration_us", "Time that requests waited for a worker, in microseconds", labels...),
		computed:   counter("nv_inference_compute_infer_duration_us", "Time that requests were computed, each for as long as its batch, in microseconds", labels...),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "gorun_request_seconds", Help: "Time of answered requests, waiting included",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 18),
		}, labels),
		read:    counter("gorun_prompt_tokens_total", "Tokens of prompts that were read", labels...),
		written: counter("gorun_completion_tokens_total", "Tokens that were written", labels...),
		firstToken: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "gorun_first_token_seconds", Help: "Time from a request for text until its first token, waiting included",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 16),
		}, labels),
	}
	m.registry.MustRegister(m.answers, m.succeeded, m.failed, m.rows, m.executions, m.duration, m.waited, m.computed, m.latency, m.read, m.written, m.firstToken, pending{models})
	for _, code := range statuses {
		m.answers.WithLabelValues("http", strconv.Itoa(code))
	}
	for _, code := range codesOfRPC {
		m.answers.WithLabelValues("grpc", code.String())
	}
	return m
}

// What the server answers with is counted from 0 on, so that an alarm knows the first failure for one.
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

// Register adds series to /metrics. It panics if their names are taken.
func (s *Server) Register(series ...prometheus.Collector) { s.metrics.registry.MustRegister(series...) }

// request counts the answer to an inference.
func (m *metrics) request(q *inquiry, failure reason) {
	if q.version == "" {
		return
	}
	if q.tokens.Prompt > 0 { // also of a request that its client has left
		m.read.WithLabelValues(q.model, q.version).Add(float64(q.tokens.Prompt))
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

// answeredRPC counts what a request over gRPC ended with; nil if well.
func (m *metrics) answeredRPC(err error) {
	m.answers.WithLabelValues("grpc", grpcstatus.Code(err).String()).Inc()
}

// reason is why a request has failed, in Triton's words; empty if it hasn't.
type reason string

const (
	rejected  reason = "REJECTED" // it is not right
	full      reason = "QUEUE_FULL"
	cancelled reason = "CANCELED" // by its client
	other     reason = "OTHER"
)

// reasonOf is why a request over HTTP has failed.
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

// reasonOfRPC is why a request over gRPC has failed.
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

// begin counts a version's requests from 0 on.
func (m *metrics) begin(model, version string) {
	for _, r := range []reason{rejected, full, cancelled, other} {
		m.failed.WithLabelValues(model, version, string(r))
	}
	m.succeeded.WithLabelValues(model, version)
	m.rows.WithLabelValues(model, version)
	m.duration.WithLabelValues(model, version)
	m.latency.WithLabelValues(model, version)
}

// writer counts a writer's requests and tokens from 0 on.
func (m *metrics) writer(model, version string) {
	m.begin(model, version)
	m.read.WithLabelValues(model, version)
	m.written.WithLabelValues(model, version)
	m.firstToken.WithLabelValues(model, version)
}

// batches counts what goes through a model at once.
func (m *metrics) batches(model, version string) func(queue.Work) {
	m.begin(model, version)
	executions, waited, computed := m.executions.WithLabelValues(model, version), m.waited.WithLabelValues(model, version), m.computed.WithLabelValues(model, version)
	return func(w queue.Work) {
		executions.Inc()
		waited.Add(float64(w.Waited.Microseconds()))
		computed.Add(float64(w.Took.Microseconds()) * float64(w.Requests))
	}
}

// pending tells how many requests wait at the moment.
type pending struct{ models *repository.Repository }

var pendingRequests = prometheus.NewDesc("nv_inference_pending_request_count", "Requests that wait for a worker", []string{"model", "version"}, nil)

// Describe announces the one metric.
func (pending) Describe(to chan<- *prometheus.Desc) { to <- pendingRequests }

// Collect asks each version's queue.
func (p pending) Collect(to chan<- prometheus.Metric) {
	for _, v := range p.models.List() {
		to <- prometheus.MustNewConstMetric(pendingRequests, prometheus.GaugeValue, float64(v.Queue.Waiting()), v.Model, v.Name())
	}
}
