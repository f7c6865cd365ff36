// Package drift (implementation detail) detects data drift by comparing the inputs and outputs of served models with
// the baselines in their bundles. Rows are counted in the baseline's histogram bins as requests are served, and are
// never stored.
package drift

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/repository"
)

// The monitor counts every row of a model version up to a maximum rate, and samples rows above that rate. This
// bounds the overhead at any load.
const (
	rowEvery    = time.Millisecond
	numberEvery = 500 * time.Nanosecond // per element; applies to rows of more than 2,000 elements
	burst       = 10_000                // rows that are counted without sampling after an idle period
)

// A Monitor watches the model versions in a repository for data drift. It is safe for concurrent use.
type Monitor struct {
	tell    func(Report)
	clock   func() time.Duration
	watches sync.Map // weak pointer to a version → *watch; weak so that unloaded weights can be freed
}

// Watch starts monitoring models. It must be called before the first request. tell is called when an alarm starts
// or ends, and on the first response of a version that cannot be monitored. tell blocks the request, and must not
// call the Monitor.
func Watch(models *repository.Repository, tell func(Report)) *Monitor {
	begin := time.Now()
	m := &Monitor{tell: tell, clock: func() time.Duration { return time.Since(begin) }}
	models.Watch(m)
	return m
}

// A watch is the drift monitoring state of one model version.
type watch struct {
	model   string
	version int
	why     string        // why there are no columns to monitor
	said    sync.Once     // reports why only once
	every   time.Duration // interval between counted rows
	due     atomic.Int64  // earliest time at which the next row may be counted

	mu     sync.Mutex
	random *rand.Rand
	row    []baseline.Row // by tensor
	window
}

func newWatch(v *repository.Version, now time.Duration) *watch {
	about := v.About()
	m := model{inputs: v.Queue.Inputs(), outputs: v.Queue.Outputs(), columns: about.Columns, labels: about.Labels}
	_ = json.Unmarshal(about.Preprocessing, &m) // on failure, categories are named by their indices
	w := &watch{model: v.Model, version: v.Number, random: rand.New(rand.NewPCG(1, 2)), row: make([]baseline.Row, len(m.inputs)+len(m.outputs))}
	switch w.columns = m.watched(about.Baseline); {
	case len(about.Baseline) == 0:
		w.why = "its bundle has no baseline: save it with samples"
	case len(w.columns) == 0:
		w.why = fmt.Sprintf("its baseline needs at least %d numeric rows of a fixed width", leastBefore)
	}
	numbers := 0
	for _, s := range slices.Concat(m.inputs, m.outputs) {
		numbers += width(s)
	}
	w.every = max(rowEvery, time.Duration(numbers)*numberEvery)
	w.due.Store(int64(now - burst*w.every))
	return w
}

// watch returns the drift monitoring state of model version v, creating it on first use. The state is deleted when
// v is garbage collected.
func (m *Monitor) watch(v *repository.Version) *watch {
	key := weak.Make(v)
	w, known := m.watches.Load(key)
	if !known {
		if w, known = m.watches.LoadOrStore(key, newWatch(v, m.clock())); !known {
			runtime.AddCleanup(v, m.watches.Delete, any(key))
		}
	}
	return w.(*watch)
}

// Saw adds the rows of a request and its response to the drift histograms, if the response was sent to a client. It
// implements repository.Watcher.
func (m *Monitor) Saw(a repository.Answer) {
	if a.Err != nil || a.Shadow || len(a.In) == 0 {
		return
	}
	w := m.watch(a.Version)
	if w.why != "" {
		w.said.Do(func() { m.tell(w.report()) })
		return
	}
	now := m.clock()
	if int64(now) < w.due.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	rows := a.In[0].Rows()
	due := max(time.Duration(w.due.Load()), now-burst*w.every)
	if now < due || rows == 0 {
		return
	}
	taken := min(rows, int((now-due)/w.every)+1)
	w.due.Store(int64(due + time.Duration(taken)*w.every))
	// A request's rows may be sorted, so sample one row from each of several equal parts, and visit the parts out
	// of order.
	for i, part, step := 0, 0, stride(taken); i < taken; i, part = i+1, (part+step)%taken {
		from, to := part*rows/taken, (part+1)*rows/taken
		w.cut(a, from+w.random.IntN(to-from), rows)
		for k := range w.columns {
			c := &w.columns[k]
			row, at := &w.row[c.tensor], c.At
			if c.Of == baseline.Any {
				at = w.random.IntN(max(row.Width(), 1))
			}
			c.count(w.block(), row.Take(c.Of, at))
		}
		if w.next() {
			m.tell(w.report())
		}
	}
	clear(w.row) // don't retain the request's memory
}

// stride returns a step such that i·step mod n, for i from 0 to n-1, visits every index below n in an evenly
// scattered order. The step is close to n divided by the golden ratio, and coprime to n.
func stride(n int) int {
	for step := int(float64(n) / math.Phi); ; step++ {
		divisor, rest := n, step
		for rest > 0 {
			divisor, rest = rest, divisor%rest
		}
		if divisor == 1 {
			return step
		}
	}
}

// cut selects one row of the request and response a, and stores that row of each input and output tensor in w.row,
// without copying. The argument at is the row's index, and rows is the batch size. In a tensor with a different
// number of rows, cut selects a random row at the same relative position.
func (w *watch) cut(a repository.Answer, at, rows int) {
	row := w.row
	for _, tensors := range [][]serving.Tensor{a.In, a.Out} {
		for i := range tensors {
			t := &tensors[i]
			own := max(t.Rows(), 1)
			size, index := len(t.Data)/own, at
			if own != rows {
				index = (at*own + w.random.IntN(own)) / rows
			}
			row[0], row = baseline.Row{Type: t.Type, Data: t.Data[index*size:][:size]}, row[1:]
		}
	}
}

// Report returns the current drift report for v.
func (m *Monitor) Report(v *repository.Version) Report {
	w := m.watch(v)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.report()
}
