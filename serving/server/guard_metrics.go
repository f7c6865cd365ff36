package server

import (
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"

	"github.com/gorun-ml/gorun/serving/access"
)

// countRefusals initializes to zero the counters of requests refused by roles and rate limits.
func (m *metrics) countRefusals() {
	m.limited = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "gorun_rate_limited_total", Help: "Requests refused because the caller exceeded its rate limit",
	}, []string{"protocol"})
	m.registry.MustRegister(m.limited)
	m.limited.WithLabelValues("http")
	m.limited.WithLabelValues("grpc")
	m.answers.WithLabelValues("http", "403")
	m.answers.WithLabelValues("http", "429")
	m.answers.WithLabelValues("grpc", codes.PermissionDenied.String())
}

// showMetrics responds with the metrics of the models that the caller may observe. Server-wide metrics are shown
// only to callers that may observe all models.
func (s *Server) showMetrics(w http.ResponseWriter, r *http.Request) error {
	var shown prometheus.Gatherer = s.metrics.registry
	if roles := infoFrom(r.Context()).roles; s.config.Roles != nil && !roles.MayAll(access.Observe) {
		shown = prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
			families, err := s.metrics.registry.Gather()
			for _, f := range families {
				f.Metric = slices.DeleteFunc(f.Metric, func(m *dto.Metric) bool {
					return !slices.ContainsFunc(m.Label, func(l *dto.LabelPair) bool {
						return l.GetName() == "model" && roles.May(access.Observe, l.GetValue())
					})
				})
			}
			return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return len(f.Metric) == 0 }), err
		})
	}
	promhttp.HandlerFor(shown, promhttp.HandlerOpts{}).ServeHTTP(w, r)
	return nil
}
