//go:build !train

package page

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// metrics returns the Prometheus handler. It reads the state at scrape time, so it adds no per-step cost.
func (p *Page) metrics() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		for _, m := range p.samples() {
			to <- m
		}
	}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// samples returns the current value of each of the job's Prometheus time series.
func (p *Page) samples() (all []prometheus.Metric) {
	// label is an optional name and value. Names that end in _total are counters.
	add := func(name, help string, value float64, label ...string) {
		kind, names, values := prometheus.GaugeValue, []string(nil), []string(nil)
		if strings.HasSuffix(name, "_total") {
			kind = prometheus.CounterValue
		}
		if len(label) > 0 {
			names, values = label[:1], []string{strings.ToValidUTF8(label[1], "?")}
		}
		all = append(all, prometheus.MustNewConstMetric(prometheus.NewDesc("gorun_"+name, help, names, nil), kind, value, values...))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.state
	add("job_info", "Identifies the job.", 1, "id", p.run.Job)
	add("steps_total", "Number of completed steps, including repeated steps.", float64(s.whole.Steps))
	add("steps_skipped_total", "Number of steps skipped because of non-finite values.", float64(s.skipped))
	add("samples_total", "Number of samples trained on by all ranks.", float64(s.whole.Samples))
	for i, part := range journal.PartNames {
		add("step_seconds_total", "Step time by phase, averaged over ranks.", s.whole.Parts[i]/1e3, "part", part)
	}
	for rank, waited := range s.waited {
		add("rank_wait_seconds_total", "Mean time that other ranks waited for this rank when it was the slowest.", waited/1e3, "rank", strconv.Itoa(rank))
	}
	add("step", "Number of the latest step.", float64(s.last.Step))
	add("epoch", "Epoch of the latest step.", float64(s.last.Epoch))
	if s.last.Loss != nil {
		add("loss", "Loss of the latest step; absent if it is not finite.", *s.last.Loss)
	}
	for name, c := range s.named {
		if len(c.points) > 0 {
			add("value", "Latest value of each metric that the program reports.", c.newest, "name", name)
		}
	}
	add("ranks", "Number of ranks in the current generation.", float64(s.size))
	add("generation", "Current generation.", float64(s.generation))
	add("ranks_lost_total", "Number of ranks lost, as reported by gorun events.", float64(s.counts[control.EventRankLost]))
	add("hosts_lost_total", "Number of hosts lost.", float64(s.counts[control.EventHostLost]))
	add("checkpoints_total", "Number of checkpoints saved.", float64(s.counts[control.EventSaved]))
	return all
}
