package kept

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// liveLabels is how many of a version's latest labels its live accuracy or error is of.
const liveLabels = 1000

// metrics are what a keeper tells Prometheus. The counters add up over replicas, and the gauges don't.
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
		rows:      counter("gorun_kept_rows_total", "Rows that were written", "version"),
		dropped:   counter("gorun_kept_dropped_rows_total", "Rows that were to be kept and are not, by reason", "reason"),
		labels:    counter("gorun_labels_total", "Labels that have arrived, by what became of them", "outcome"),
		labelled:  counter("gorun_labelled_rows_total", "Rows whose answer was compared with a label", "version"),
		right:     counter("gorun_labelled_right_total", "Labelled rows that were answered with the right class", "version"),
		distance:  counter("gorun_labelled_error_total", "Sum of the absolute errors of labelled rows", "version"),
		accuracy:  gauge("gorun_live_accuracy", "Share of right classes among the latest 1,000 labelled rows"),
		meanError: gauge("gorun_live_error", "Mean absolute error of the latest 1,000 labelled rows"),
		bytes:     prometheus.NewGauge(prometheus.GaugeOpts{Name: "gorun_kept_bytes", Help: "What the kept files count towards their bound"}),
		latest:    make(map[[3]string][]float64),
	}
}

func (m *metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.rows, m.dropped, m.labels, m.labelled, m.right, m.distance, m.accuracy, m.meanError, m.bytes}
}

// Describe announces the series.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.all() {
		c.Describe(to)
	}
}

// Collect tells their values.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.all() {
		c.Collect(to)
	}
}

// score counts how good a version's answers were. One goroutine calls it.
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
		if !math.IsNaN(s) && !math.IsInf(s, 0) { // one such answer would spoil the sum for good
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
