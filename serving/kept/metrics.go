package kept

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// liveLabels is the number of recent labels from which a version's live accuracy or error is computed.
const liveLabels = 1000

// metrics holds a Keeper's Prometheus metrics. The counters can be summed over replicas, but the gauges cannot.
type metrics struct {
	rows, dropped, labels     *prometheus.CounterVec
	labelled, right, distance *prometheus.CounterVec
	accuracy, meanError       *prometheus.GaugeVec
	bytes                     prometheus.Gauge
	latest                    map[[3]string][]float64 // scores by model, version and kind
}

func newMetrics() *metrics {
	counter := func(name, help, by string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"model", by})
	}
	gauge := func(name, help string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, []string{"model", "version"})
	}
	return &metrics{
		rows:      counter("gorun_kept_rows_total", "Rows written to the prediction log", "version"),
		dropped:   counter("gorun_kept_dropped_rows_total", "Rows dropped from the prediction log, by reason", "reason"),
		labels:    counter("gorun_labels_total", "Labels received, by outcome", "outcome"),
		labelled:  counter("gorun_labelled_rows_total", "Rows whose prediction was compared with a label", "version"),
		right:     counter("gorun_labelled_right_total", "Labelled rows whose predicted class was correct", "version"),
		distance:  counter("gorun_labelled_error_total", "Sum of the absolute errors of labelled rows", "version"),
		accuracy:  gauge("gorun_live_accuracy", "Accuracy on the latest 1,000 labelled rows"),
		meanError: gauge("gorun_live_error", "Mean absolute error of the latest 1,000 labelled rows"),
		bytes:     prometheus.NewGauge(prometheus.GaugeOpts{Name: "gorun_kept_bytes", Help: "Bytes counted toward the prediction log's size limit"}),
		latest:    make(map[[3]string][]float64),
	}
}

func (m *metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.rows, m.dropped, m.labels, m.labelled, m.right, m.distance, m.accuracy, m.meanError, m.bytes}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.all() {
		c.Describe(to)
	}
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.all() {
		c.Collect(to)
	}
}

// score adds the scores of a model version's newly labeled predictions (see task.judge) to its accuracy or error
// metrics. It must be called from a single goroutine.
func (m *metrics) score(model, version, kind string, scores []float64) {
	if kind == "" {
		return
	}
	sum, live := m.right, m.accuracy
	if kind == number {
		sum, live = m.distance, m.meanError
	}
	key := [3]string{model, version, kind}
	latest := m.latest[key]
	for _, s := range scores {
		if !math.IsNaN(s) && !math.IsInf(s, 0) { // one non-finite score would corrupt the sum permanently
			m.labelled.WithLabelValues(model, version).Inc()
			sum.WithLabelValues(model, version).Add(s)
			latest = append(latest, s)
		}
	}
	latest = latest[max(len(latest)-liveLabels, 0):]
	m.latest[key] = latest
	total := 0.0
	for _, s := range latest {
		total += s
	}
	live.WithLabelValues(model, version).Set(total / float64(len(latest)))
}
