package server

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/repository"
)

// ShowDrift publishes the data drift reports of monitor m, at GET /v2/models/MODEL/drift and in /metrics. It must
// be called before the first request.
func (s *Server) ShowDrift(m *drift.Monitor) {
	s.drift = m
	s.Register(driftSeries{s.models, m})
}

// showDrift responds with a drift report for each version of a model, or only for the version in the path.
func (s *Server) showDrift(w http.ResponseWriter, r *http.Request) error {
	if s.drift == nil {
		return withStatus(http.StatusNotFound, errors.New("drift monitoring is off: start the server with --drift"))
	}
	named, err := s.models.Lookup(r.PathValue("model"), r.PathValue("version"))
	if err != nil {
		return err
	}
	reports := []drift.Report{}
	for _, v := range s.models.List() {
		if v.Model == named.Model && (v.Number == named.Number || r.PathValue("version") == "") {
			reports = append(reports, s.drift.Report(v))
		}
	}
	return answer(w, map[string]any{"versions": reports})
}

// rangedColumns is the maximum number of drift-monitored columns per model version for which /metrics also has a
// series per histogram bin.
const rangedColumns = 64

// driftSeries collects the drift metrics of the versions that are currently served.
type driftSeries struct {
	models  *repository.Repository
	monitor *drift.Monitor
}

func driftDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("gorun_drift_"+name, help, append([]string{"model", "version"}, labels...), nil)
}

var (
	driftAlarm    = driftDesc("alarm", "1 while the version's rows differ from its baseline")
	driftRows     = driftDesc("rows", "Rows in the window")
	driftMoved    = driftDesc("moved", "1 while a column differs from its baseline", "name")
	driftPSI      = driftDesc("psi", "Population stability index of a column in the window", "name")
	driftKS       = driftDesc("ks", "Kolmogorov-Smirnov distance between a column's distribution in the window and in the baseline", "name")
	driftShift    = driftDesc("shift", "Shift of a column's mean, in standard deviations of the baseline", "name")
	driftCounted  = driftDesc("counted_total", "Rows counted in each bin of a column", "name", "range")
	driftBaseline = driftDesc("baseline_share", "Fraction of the baseline in each bin of a column", "name", "range")
)

// Describe implements prometheus.Collector.
func (driftSeries) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{driftAlarm, driftRows, driftMoved, driftPSI, driftKS, driftShift, driftCounted, driftBaseline} {
		to <- d
	}
}

// Collect implements prometheus.Collector, using each version's drift report.
func (d driftSeries) Collect(to chan<- prometheus.Metric) {
	bit := map[bool]float64{true: 1}
	for _, v := range d.models.List() {
		r := d.monitor.Report(v)
		if len(r.Columns) == 0 {
			continue
		}
		put := func(desc *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
			to <- prometheus.MustNewConstMetric(desc, kind, value, append([]string{v.Model, v.Name()}, labels...)...)
		}
		put(driftAlarm, prometheus.GaugeValue, bit[r.Alarm])
		put(driftRows, prometheus.GaugeValue, float64(r.Rows))
		for i, c := range r.Columns {
			put(driftMoved, prometheus.GaugeValue, bit[c.Moved], c.Name)
			put(driftPSI, prometheus.GaugeValue, c.PSI, c.Name)
			put(driftKS, prometheus.GaugeValue, c.KS, c.Name)
			put(driftShift, prometheus.GaugeValue, c.Shift, c.Name)
			if i >= rangedColumns {
				continue
			}
			for k, counted := range c.Ranges {
				put(driftCounted, prometheus.CounterValue, float64(counted.Total), c.Name, strconv.Itoa(k))
				put(driftBaseline, prometheus.GaugeValue, counted.Baseline, c.Name, strconv.Itoa(k))
			}
		}
	}
}
