package server

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/repository"
)

// ShowDrift serves a monitor's reports, as JSON and as metrics. It must be called before the first request.
func (s *Server) ShowDrift(m *drift.Monitor) {
	s.drift = m
	s.Register(driftSeries{s.models, m})
}

// drifted answers with a report for each version of a model, or for the one in the path.
func (s *Server) drifted(w http.ResponseWriter, r *http.Request) {
	if s.drift == nil {
		fail(w, http.StatusNotFound, errors.New("this server doesn't watch for drift: start it with --drift"))
		return
	}
	named, err := s.models.Lookup(r.PathValue("model"), r.PathValue("version"))
	if err != nil {
		fail(w, status(err), err)
		return
	}
	reports := []drift.Report{}
	for _, v := range s.models.List() {
		if v.Model == named.Model && (v.Number == named.Number || r.PathValue("version") == "") {
			reports = append(reports, s.drift.Report(v))
		}
	}
	answer(w, map[string]any{"versions": reports})
}

// rangedColumns is how many columns of a version have series for their ranges too.
const rangedColumns = 64

// driftSeries are those of the versions that are served now.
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
	driftKS       = driftDesc("ks", "Largest gap between a column's distribution in the window and in the baseline", "name")
	driftShift    = driftDesc("shift", "How far a column's mean has moved, in deviations of the baseline", "name")
	driftCounted  = driftDesc("counted_total", "Rows that were counted in a range of a column", "name", "range")
	driftBaseline = driftDesc("baseline_share", "Share of a range of a column in the baseline", "name", "range")
)

// Describe announces the metrics.
func (driftSeries) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{driftAlarm, driftRows, driftMoved, driftPSI, driftKS, driftShift, driftCounted, driftBaseline} {
		to <- d
	}
}

// Collect asks for each version's report.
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
