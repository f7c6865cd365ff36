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

// metrics answers Prometheus. It reads the state when it is asked, so that steps cost nothing.
func (p *Page) metrics() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		for _, m := range p.samples() {
			to <- m
		}
	}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// samples are all series as they stand.
func (p *Page) samples() (all []prometheus.Metric) {
	// A label's name and value may follow. Counters are known by their names.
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
	add("job_info", "The job that is shown.", 1, "id", p.run.Job)
	add("steps_total", "Steps that were done, also those that were done again.", float64(s.whole.Steps))
	add("steps_skipped_total", "Steps that were not applied, because they were not finite.", float64(s.skipped))
	add("samples_total", "Samples that all ranks have trained on.", float64(s.whole.Samples))
	for i, part := range journal.PartNames {
		add("step_seconds_total", "Where the time of steps went, as a mean over the ranks.", s.whole.Parts[i]/1e3, "part", part)
	}
	for rank, waited := range s.waited {
		add("rank_wait_seconds_total", "Time for which ranks waited, on average, for this one as the slowest of a step.", waited/1e3, "rank", strconv.Itoa(rank))
	}
	add("step", "Number of the newest step.", float64(s.last.Step))
	add("epoch", "Number of the newest step's epoch.", float64(s.last.Epoch))
	if s.last.Loss != nil {
		add("loss", "Loss of the newest step; absent where that is not finite.", *s.last.Loss)
	}
	for name, c := range s.named {
		if len(c.points) > 0 {
			add("value", "Newest value of each of the program's own metrics.", c.newest, "name", name)
		}
	}
	add("ranks", "Ranks of the newest generation.", float64(s.size))
	add("generation", "Number of the newest generation.", float64(s.generation))
	add("ranks_lost_total", "Ranks that were lost, as gorun events tells them.", float64(s.counts[control.EventRankLost]))
	add("hosts_lost_total", "Hosts that were lost.", float64(s.counts[control.EventHostLost]))
	add("checkpoints_total", "Checkpoints that were saved.", float64(s.counts[control.EventSaved]))
	return all
}
