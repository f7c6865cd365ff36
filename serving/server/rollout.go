package server

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/canary"
)

// Rollouts publishes the rollout status of the models that follow a registry tag, in /metrics and at GET
// /v2/models/MODEL/rollout. It may be called at most once, before the first request.
func (s *Server) Rollouts(byModel map[string]func() canary.Status) {
	s.Register(rollouts(byModel))
	s.route("GET /v2/models/{model}/rollout", access.Observe, func(w http.ResponseWriter, r *http.Request) error {
		status := byModel[r.PathValue("model")]
		if status == nil {
			return withStatus(http.StatusNotFound, fmt.Errorf("model %s does not follow a registry tag", r.PathValue("model")))
		}
		return answer(w, status())
	})
}

// rollouts collects metrics from each model's rollout status.
type rollouts map[string]func() canary.Status

func rolloutSeries(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("gorun_rollout_"+name, help, append([]string{"model"}, labels...), nil)
}

var (
	rolloutWeight    = rolloutSeries("weight", "Fraction of requests routed to a release, 0 to 1", "version", "digest", "role")
	rolloutRollbacks = rolloutSeries("rollbacks_total", "Releases that were rolled back, including before a restart")
	rolloutProblem   = rolloutSeries("problem", "1 while the tag cannot be followed: the registry is unreachable, or the release was rejected or rolled back")
	rolloutCompared  = rolloutSeries("compared", "Requests of the current canary trial that each measure evaluated", "measure")
	rolloutFound     = rolloutSeries("found", "Evaluated requests that failed, were slower or disagreed", "measure")
	rolloutFallbacks = rolloutSeries("fallbacks", "Requests of the current canary trial that fell back to the served version")
)

// Describe implements prometheus.Collector.
func (rollouts) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{rolloutWeight, rolloutRollbacks, rolloutProblem, rolloutCompared, rolloutFound, rolloutFallbacks} {
		to <- d
	}
}

// Collect implements prometheus.Collector, using each model's status.
func (r rollouts) Collect(to chan<- prometheus.Metric) {
	for model, status := range r {
		gauge := func(d *prometheus.Desc, value float64, labels ...string) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{model}, labels...)...)
		}
		s, rest, problem := status(), 100, 0.0
		if c := s.Candidate; c != nil {
			rest -= c.Weight
			gauge(rolloutWeight, float64(c.Weight)/100, strconv.Itoa(c.Version), c.Digest, "candidate")
			gauge(rolloutFallbacks, float64(c.Fallbacks))
			for measure, share := range map[string]canary.Share{"failed": c.Failed, "served_failed": c.ServedFailed, "slower": c.Slower, "disagreed": c.Disagreed} {
				gauge(rolloutCompared, float64(share.Of), measure)
				gauge(rolloutFound, share.Count, measure)
			}
		}
		if s.Served != nil {
			gauge(rolloutWeight, float64(rest)/100, strconv.Itoa(s.Served.Version), s.Served.Digest, "served")
		}
		if s.Problem != "" {
			problem = 1
		}
		gauge(rolloutProblem, problem)
		to <- prometheus.MustNewConstMetric(rolloutRollbacks, prometheus.CounterValue, float64(len(s.RolledBack)), model)
	}
}
