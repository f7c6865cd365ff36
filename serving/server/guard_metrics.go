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

// countRefusals counts from 0 on what roles and limits refuse.
func (m *metrics) countRefusals() {
	m.limited = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "gorun_rate_limited_total", Help: "Requests that were refused because their caller asked too often",
	}, []string{"protocol"})
	m.registry.MustRegister(m.limited)
	m.limited.WithLabelValues("http")
	m.limited.WithLabelValues("grpc")
	m.answers.WithLabelValues("http", "403")
	m.answers.WithLabelValues("http", "429")
	m.answers.WithLabelValues("grpc", codes.PermissionDenied.String())
}

// showMetrics answers with the series of the models that the caller may observe. Those of the whole
// server are for who may observe all.
func (s *Server) showMetrics(w http.ResponseWriter, r *http.Request) {
	var shown prometheus.Gatherer = s.metrics.registry
	if roles := about(r.Context()).roles; s.config.Roles != nil && !roles.MayAll(access.Observe) {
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
}
