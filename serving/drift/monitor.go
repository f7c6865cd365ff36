// Package drift compares what served models are asked, and what they answer, with their bundles' baselines.
// Rows are counted in the baseline's ranges while they are answered, and none is kept.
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

// A version counts all rows up to a rate, and a sample of them above it. That bounds its cost, whatever the load.
const (
	rowEvery    = time.Millisecond
	numberEvery = 500 * time.Nanosecond // for rows of more than 2,000 numbers
	burst       = 10_000                // rows that are all counted after a pause
)

// Monitor watches the versions of a repository. It is safe for concurrent use.
type Monitor struct {
	tell    func(Report)
	clock   func() time.Duration
	watches sync.Map // of *watch, by a weak pointer to its version, whose weights must go when it does
}

// Watch must be called before the first request. It has tell called when an alarm begins or ends, and at
// the first answer of a version that can't be watched. Requests wait for tell, which must not call the Monitor.
func Watch(models *repository.Repository, tell func(Report)) *Monitor {
	begin := time.Now()
	m := &Monitor{tell: tell, clock: func() time.Duration { return time.Since(begin) }}
	models.Watch(m)
	return m
}

// watch is the state of a version.
type watch struct {
	model   string
	version int
	why     string        // it has no columns
	said    sync.Once     // why
	every   time.Duration // a row may be counted
	due     atomic.Int64  // the time from which the next one may

	mu     sync.Mutex
	random *rand.Rand
	row    []baseline.Row // by tensor
	window
}

func newWatch(v *repository.Version, now time.Duration) *watch {
	about := v.About()
	m := model{inputs: v.Queue.Inputs(), outputs: v.Queue.Outputs(), columns: about.Columns, labels: about.Labels}
	_ = json.Unmarshal(about.Preprocessing, &m) // without it, categories go by their numbers
	w := &watch{model: v.Model, version: v.Number, random: rand.New(rand.NewPCG(1, 2)), row: make([]baseline.Row, len(m.inputs)+len(m.outputs))}
	switch w.columns = m.watched(about.Baseline); {
	case len(about.Baseline) == 0:
		w.why = "its bundle has no baseline: save it with samples"
	case len(w.columns) == 0:
		w.why = fmt.Sprintf("its baseline needs %d rows or more, of numbers and of a fixed width", leastBefore)
	}
	numbers := 0
	for _, s := range slices.Concat(m.inputs, m.outputs) {
		numbers += width(s)
	}
	w.every = max(rowEvery, time.Duration(numbers)*numberEvery)
	w.due.Store(int64(now - burst*w.every))
	return w
}

// watch begins one for a version that is new. It ends when nobody holds the version.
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

// Saw counts rows of an answer that a client has got.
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
	// A request's rows may be sorted. So one is taken of each equal part, and the parts in a scattered order.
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
	clear(w.row) // the request's memory is not ours
}

// stride is a step that visits all of n places in a ring, evenly spread: n over the golden ratio, without a common divisor.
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

// cut points w.row at one of a request's rows. A tensor with another number of rows has its own as far down.
func (w *watch) cut(a repository.Answer, at, rows int) {
	row := w.row
	for _, tensors := range [][]serving.Tensor{a.In, a.Out} {
		for i := range tensors {
			t := &tensors[i]
			own := max(t.Rows(), 1)
			size := len(t.Data) / own
			row[0], row = baseline.Row{Type: t.Type, Data: t.Data[at*own/rows*size:][:size]}, row[1:]
		}
	}
}

// Report is the state of a version.
func (m *Monitor) Report(v *repository.Version) Report {
	w := m.watch(v)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.report()
}
