package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
)

const tableRows, tableWidth, tableLooks = 60, 3, 4

// lookup is a Model that sums rows of an embedding table and takes the dot product with a weight vector. Its loss
// is the squared error.
type lookup struct {
	whole         bool // the table's gradient is dense
	rows          int
	table, weight []float32
	x, y, mask    []float32
	grad, packed  []float32
	gw            []float32
}

func newLookup(seed uint64, whole bool) *lookup {
	m := &lookup{whole: whole, table: make([]float32, tableRows*tableWidth), weight: make([]float32, tableWidth)}
	r := rand.New(rand.NewPCG(seed, 0))
	for _, p := range [][]float32{m.table, m.weight} {
		for i := range p {
			p[i] = float32(r.NormFloat64()) / 2
		}
	}
	m.grad, m.gw = make([]float32, len(m.table)), make([]float32, tableWidth)
	return m
}

func (m *lookup) Params() []Tensor {
	return []Tensor{
		{Name: "table", Shape: []int{tableRows, tableWidth}, Data: kernels.Of(m.table)},
		{Name: "weight", Shape: []int{tableWidth}, Data: kernels.Of(m.weight)},
	}
}

func (m *lookup) SparseParams() []int {
	if m.whole {
		return nil
	}
	return []int{0}
}

func (m *lookup) BackwardOrder() []int { return []int{1, 0} }
func (m *lookup) Rows() int            { return m.rows }
func (m *lookup) Mask() []float32      { return m.mask }

func (m *lookup) Compile(rows int) error {
	m.rows, m.x, m.y, m.mask = rows, make([]float32, rows*tableLooks), make([]float32, rows), make([]float32, rows)
	m.packed = make([]float32, rows*tableLooks*(1+tableWidth))
	return nil
}

func (m *lookup) Inputs() []Tensor {
	return []Tensor{
		{Name: "x", Shape: []int{m.rows, tableLooks}, Data: kernels.Of(m.x)},
		{Name: "y", Shape: []int{m.rows, 1}, Data: kernels.Of(m.y)},
	}
}

func (m *lookup) Backward(ready func(int, []float32)) (loss float64, err error) {
	clear(m.grad)
	clear(m.gw)
	packed := m.packed
	for r := range m.rows {
		ids := m.x[r*tableLooks:][:tableLooks]
		d := -m.y[r]
		for _, id := range ids {
			for k, w := range m.weight {
				d += m.table[int(id)*tableWidth+k] * w
			}
		}
		d *= m.mask[r]
		loss += float64(d * d)
		for _, id := range ids {
			packed[0] = id
			for k, w := range m.weight {
				m.gw[k] += 2 * d * m.table[int(id)*tableWidth+k]
				m.grad[int(id)*tableWidth+k] += 2 * d * w
				packed[1+k] = 2 * d * w
			}
			packed = packed[1+tableWidth:]
		}
	}
	ready(1, m.gw)
	if m.whole {
		ready(0, m.grad)
	} else {
		ready(0, m.packed)
	}
	return loss, nil
}

func (m *lookup) Forward() (Tensor, error) { return m.Inputs()[1], nil }

// look reads a sample, which looks up rows in the lower half of the table, some of them twice. It never uses row 0,
// which padding uses.
func look(sample int, in ...[]float32) error {
	for i := range in[0] {
		in[0][i] = float32(1 + (sample*(7+i/2)+i*i)%(tableRows/2-1))
	}
	in[1][0] = float32(math.Sin(float64(sample)))
	return nil
}

// lazyBall is a heavyBall that leaves the velocities of untouched rows unchanged.
type lazyBall struct{ heavyBall }

func (o *lazyBall) StepScaled(rate, factor float64, params, grads []Tensor) error {
	for _, g := range grads {
		kernels.Scale32(kernels.As[float32](g.Data), float32(factor))
	}
	return o.Step(rate, params, grads)
}

func (o *lazyBall) StepRows(rate, factor float64, params, grads []Tensor, rows []*Rows) error {
	for i, r := range rows {
		p, v := kernels.As[float32](params[i].Data), kernels.As[float32](o.v[i].Data)
		update := func(at int, g []float32) {
			for k, x := range g {
				v[at+k] = 0.9*v[at+k] + x*float32(factor)
				p[at+k] -= float32(rate) * v[at+k]
			}
		}
		if r == nil {
			update(0, kernels.As[float32](grads[i].Data))
			continue
		}
		for k := range r.Len() {
			number, g := r.At(k)
			update(number*len(g), g)
		}
	}
	return nil
}

// lookAt trains a lookup on size ranks, and returns the ledger and each rank's final parameters. If kill is not 0,
// rank 1 dies before that step.
func lookAt(t *testing.T, size int, p Sampler, saves control.Checkpointing, st State, whole bool, kill int) (*ledger, map[int][]float32) {
	t.Helper()
	l, weights := newLedger(), map[int][]float32{}
	var once sync.Once
	errs, _ := RunCluster(t, size, saves, func(r *Rank) error {
		m, st := newLookup(uint64(r.Slot)+1, whole), st
		st.Model, st.Optimizer, st.Rate, st.BucketBytes = m, &lazyBall{}, Constant(0.02), 64
		return r.Run(&st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if kill > 0 && step.Number == kill && s.Rank() == 1 {
					once.Do(func() { r.cluster.Kill(r.Slot) })
				}
				if _, err := l.train(s, step, look); err != nil {
					return err
				}
			}
			l.mu.Lock()
			weights[s.Rank()] = slices.Concat(m.table, m.weight)
			l.mu.Unlock()
			return nil
		})
	}, nil)
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	sameBits(t, weights, size)
	return l, weights
}

func alike(t *testing.T, got, want []float32) {
	t.Helper()
	for i, w := range want {
		if !approx.Equal(got[i], w, 1e-4) {
			t.Fatalf("parameter %d = %g, want %g", i, got[i], w)
		}
	}
}

// With sparse gradients, any number of ranks gives the same results as one rank, including with padded batches,
// with gradient clipping, and after a rank dies.
func TestSparseGradientsFollowOneRank(t *testing.T) {
	p := Sampler{Samples: 90, Batch: 16, Epochs: 4, Seed: 3}
	for _, st := range []State{{}, {Accumulate: 2, ClipNorm: 0.2}} {
		one, weights := lookAt(t, 1, p, control.Checkpointing{}, st, false, 0)
		for _, many := range []struct{ size, kill int }{{2, 0}, {4, 0}, {3, 9}} {
			t.Run(fmt.Sprintf("%d ranks, %d parts, one lost at %d", many.size, max(st.Accumulate, 1), many.kill), func(t *testing.T) {
				l, w := lookAt(t, many.size, p, control.Checkpointing{}, st, false, many.kill)
				near(t, l, one, 1e-4)
				l.check(t, p)
				alike(t, w[0], weights[0])
			})
		}
	}
}

// A checkpoint from the middle of training can be resumed on a different number of ranks.
func TestSparseGradientsResume(t *testing.T) {
	p := Sampler{Samples: 90, Batch: 16, Epochs: 4, Seed: 3}
	_, want := lookAt(t, 1, p, control.Checkpointing{}, State{}, false, 0)
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1}
	half := p
	half.Epochs = 2
	lookAt(t, 2, half, saves, State{}, false, 0)
	saves.Resume = true
	l, got := lookAt(t, 3, p, saves, State{}, false, 0)
	if len(l.losses) != 12 {
		t.Errorf("%d steps were done after the resume, want 12", len(l.losses))
	}
	alike(t, got[0], want[0])
}

// The first step and its gradient norm equal those with a dense gradient. Later steps differ, because a sparse
// update does not apply momentum to rows that the step did not touch.
func TestSparseGradientIsThatOfTheTable(t *testing.T) {
	p := Sampler{Samples: 16, Batch: 16, Epochs: 1, Seed: 3}
	st := State{ClipNorm: 0.1}
	_, rows := lookAt(t, 3, p, control.Checkpointing{}, st, false, 0)
	_, whole := lookAt(t, 3, p, control.Checkpointing{}, st, true, 0)
	alike(t, rows[0], whole[0])
	fresh := newLookup(1, false)
	if slices.Equal(rows[0][:len(fresh.table)], fresh.table) {
		t.Error("the table hasn't changed: this test shows nothing")
	}
	if lo := tableRows / 2 * tableWidth; !slices.Equal(rows[0][lo:len(fresh.table)], fresh.table[lo:]) {
		t.Error("rows have changed that no sample looks at")
	}
}

// Sparse gradients require a SparseOptimizer.
func TestSparseGradientsNeedALazyOptimizer(t *testing.T) {
	st := &State{Model: newLookup(1, false), Optimizer: &heavyBall{}, Rate: Constant(1)}
	if err := st.prepare(); err == nil || !strings.Contains(err.Error(), "the gradient of table is sparse, which *worker.heavyBall does not support") {
		t.Errorf("got %v", err)
	}
	st = &State{Model: newLookup(1, true), Optimizer: &heavyBall{}, Rate: Constant(1)}
	if err := st.prepare(); err != nil {
		t.Error(err)
	}
}

// Once the buffers have grown, steps on two ranks with a sparse table do not allocate.
func TestSparseGradientsAllocateNothing(t *testing.T) {
	const warm, measured = 30, 60
	var before, after runtime.MemStats
	errs, _ := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
		st := &State{Model: newLookup(1, false), Optimizer: &lazyBall{}, Rate: Constant(0.01), ClipNorm: 1}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 96, Batch: 16, Epochs: 16, Seed: 1}) {
				if _, err := s.Train(step, look); err != nil {
					return err
				}
				if step.Number != warm && step.Number != warm+measured-1 {
					continue
				}
				// Wait until all ranks have reached this point.
				if err := s.Comm().Barrier(); err != nil {
					return err
				}
				switch {
				case s.Rank() != 0:
				case step.Number == warm:
					runtime.ReadMemStats(&before)
				default:
					runtime.ReadMemStats(&after)
				}
				if err := s.Comm().Barrier(); err != nil {
					return err
				}
			}
			return nil
		})
	}, nil)
	for _, err := range errs {
		t.Error(err)
	}
	if n := after.Mallocs - before.Mallocs; n/measured > 0 {
		t.Errorf("%d steps of two ranks have allocated %d times, %d bytes", measured, n, after.TotalAlloc-before.TotalAlloc)
	}
}

// A sharded optimizer that needs norms runs on the host, so a GPU would need a copy of the whole table in each step.
func TestSparseTableWithShardedNormsStaysOnCPU(t *testing.T) {
	for _, sharded := range []bool{false, true} {
		st := &State{Model: onlySparse{}, Optimizer: normBasedOnDevice{}, ShardOptimizer: sharded}
		if got := st.sparseFallbackReason(); (got != "") != sharded {
			t.Errorf("with ShardOptimizer %v, the reason is %q", sharded, got)
		}
	}
}

type onlySparse struct{ Model }

func (onlySparse) SparseParams() []int { return []int{0} }

type normBasedOnDevice struct{ DeviceOptimizer }

func (normBasedOnDevice) NeedsWholeTensors() {}
