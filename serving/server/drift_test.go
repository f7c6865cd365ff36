package server

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/browser"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// oddLabel is a class whose name means something to Prometheus and to browsers.
const oddLabel = "<b>\"a\\\n"

// watching serves m, whose baseline is random numbers below 1.
func watching(t testing.TB, m serving.Model, watch bool) http.Handler {
	spec, random := m.Inputs()[0], rand.New(rand.NewPCG(1, 2))
	samples := serving.Tensor{Name: spec.Name, Type: spec.Type, Shape: append([]int{200}, spec.Shape[1:]...)}
	for range 200 * spec.Row() {
		samples.Data = binary.LittleEndian.AppendUint32(samples.Data, math.Float32bits(random.Float32()))
	}
	before, err := baseline.Measure(m, [][]serving.Tensor{{samples}})
	if err != nil {
		t.Fatal(err)
	}
	models := new(repository.Repository)
	t.Cleanup(models.Close)
	data := &repository.Data{Baseline: before, Labels: []string{"calm", oddLabel}}
	models.Put(&repository.Version{Model: "m", Number: 1, Queue: queue.New([]serving.Model{m}, 256, 64, nil), Data: data})
	s := New(models, Config{})
	if watch {
		s.ShowDrift(drift.Watch(models, func(drift.Report) {}))
	}
	return s.Handler()
}

// zeroRows is a request of rows that are all zeros but the first number.
func zeroRows(rows, width int) string {
	return `{"instances":[` + strings.Repeat(",[0.5"+strings.Repeat(",0", width-1)+"]", rows)[1:] + "]}"
}

func handled(t testing.TB, h http.Handler, method, path, body string, status int) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	if w.Code != status {
		t.Fatalf("%s: %d %s, want %d", path, w.Code, w.Body, status)
	}
	return w.Body.String()
}

func TestDriftIsShownAsJSONAndMetrics(t *testing.T) {
	h := watching(t, mood{}, true)
	handled(t, h, "POST", "/v1/models/m:predict", zeroRows(300, 16), http.StatusOK)
	for _, path := range []string{"/v2/models/m/drift", "/v2/models/m/versions/1/drift"} {
		var got struct{ Versions []drift.Report }
		err := json.Unmarshal([]byte(handled(t, h, "GET", path, "", http.StatusOK)), &got)
		if err != nil || len(got.Versions) != 1 || !got.Versions[0].Alarm || len(got.Versions[0].Moved()) != 18 {
			t.Errorf("%s: %v (%v), want an alarm for 16 inputs, one output and the class", path, got, err)
		}
	}
	metrics := handled(t, h, "GET", "/metrics", "", http.StatusOK)
	for _, want := range []string{
		`gorun_drift_alarm{model="m",version="1"} 1`,
		`gorun_drift_rows{model="m",version="1"} 300`,
		`gorun_drift_psi{model="m",name="output.calm",version="1"} 0`,
		`gorun_drift_ks{model="m",name="output.<b>\"a\\\n",version="1"} 1`,
		`gorun_drift_counted_total{model="m",name="text.1",range="0",version="1"} 300`,
		`gorun_drift_baseline_share{model="m",name="text.1",range="0",version="1"} 0.1`,
	} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	handled(t, h, "GET", "/v2/models/m/versions/2/drift", "", http.StatusNotFound)
	if got := handled(t, watching(t, mood{}, false), "GET", "/v2/models/m/drift", "", http.StatusNotFound); !strings.Contains(got, "--drift") {
		t.Errorf("a server that doesn't watch answers %s", got)
	}
}

func TestThePagePlotsDrift(t *testing.T) {
	testsize.Long(t)
	h := watching(t, mood{}, true)
	handled(t, h, "POST", "/v1/models/m:predict", zeroRows(300, 16), http.StatusOK)
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	b := browser.Open(t, s.URL)
	b.Until(`$('drifted').textContent.startsWith('Alarm for m, version 1') && $('plots').querySelectorAll('.moved').length === 12`)
	b.Until(`$('plots').innerText.includes('output.<b>') && [...$('plots').querySelectorAll('i')].some((bar) => bar.offsetHeight > 50)`)
}

// BenchmarkDrift asks a server that watches and one that doesn't in turns, and reports the throughput that
// is lost. The models compute next to nothing and there is no network, so no real server loses more.
func BenchmarkDrift(b *testing.B) {
	for _, c := range []struct {
		name  string
		model serving.Model
		rows  int
	}{{"picture", flat{}, 1}, {"pictures", flat{}, 64}, {"row", mood{}, 1}, {"rows", mood{}, 64}} {
		b.Run(c.name, func(b *testing.B) {
			body := zeroRows(c.rows, c.model.Inputs()[0].Row())
			servers := []http.Handler{watching(b, c.model, false), watching(b, c.model, true)}
			ask := func(server, requests int) time.Duration {
				begin := time.Now()
				for range requests {
					handled(b, servers[server], "POST", "/v1/models/m:predict", body, http.StatusOK)
				}
				return time.Since(begin)
			}
			ask(0, 20_000/c.rows)
			ask(1, 20_000/c.rows) // past the first rows, which are all counted
			var lost []float64
			for b.Loop() {
				// Turns are long enough to count rows in each, and mirrored against a machine that changes its pace.
				n := max(256/c.rows, 16)
				first, with, last := ask(0, n), ask(1, 2*n), ask(0, n)
				lost = append(lost, 100*(1-float64(first+last)/float64(with)))
			}
			slices.Sort(lost)
			b.ReportMetric(lost[len(lost)/2], "%lost")
		})
	}
}
