//go:build gpu

package dist

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"unsafe"

	"github.com/ebitengine/purego"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker/device"
)

// testDriver gives the processes of a cluster GPUs of the fake driver.
type testDriver struct {
	t       *testing.T
	library string
	handle  uintptr

	mu   sync.Mutex
	gpus map[*Job]*device.GPU
}

func newTestDriver(t *testing.T) *testDriver {
	library, fake := cudatest.Library(t, os.Getenv)
	if !fake {
		t.Skip("needs the fake driver's counters and faults")
	}
	handle, err := purego.Dlopen(library, purego.RTLD_NOW)
	if err == nil {
		_, err = cuda.Devices(library)
	}
	if err != nil {
		t.Fatal(err)
	}
	d := &testDriver{t: t, library: library, handle: handle, gpus: map[*Job]*device.GPU{}}
	t.Cleanup(func() {
		d.order("")
		d.closeEnded()
	})
	return d
}

//go:uintptrescapes
func (d *testDriver) call(name string, arguments ...uintptr) int {
	f, err := purego.Dlsym(d.handle, name)
	if err != nil {
		panic(err)
	}
	result, _, _ := purego.SyscallN(f, arguments...)
	return int(int32(result))
}

func (d *testDriver) order(settings string) {
	text := append([]byte(settings), 0)
	d.call("fakeObey", uintptr(unsafe.Pointer(&text[0])))
}

// assign gives job a GPU. Call the result when its program has returned.
func (d *testDriver) assign(job *Job) (returned func()) {
	d.closeEnded()
	<-job.gpu.known
	job.gpu.access.Open = func(func()) (*device.GPU, error) {
		return device.Open(d.library, func(int) (int, error) { return 0, nil })
	}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.gpus[job] = job.gpu.device
	}
}

// closeEnded closes the GPUs of the processes that have ended.
func (d *testDriver) closeEnded() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for job, gpu := range d.gpus {
		select {
		case <-job.link.ended:
			delete(d.gpus, job)
			if err := gpu.Close(); err != nil {
				d.t.Error(err)
			}
		default:
		}
	}
}

// customSolver hides the type of a solver, which therefore runs on the CPU.
type customSolver struct{ G.Solver }

// edits changes its weights, gradients and options in all ways that the GPU must notice, and evaluates on a second
// machine. It ends with a library's loop and with steps of the unwrapped solver.
func edits(job *Job, dt tensor.Dtype, inner, solver G.Solver) (trace []float64) {
	m := newRegression(dt, batch, 1, nil).compile(job)
	evaluation := newRegression(dt, 2*batch, 1, nil).compile(job)
	s := job.Solver(solver, m.learnables)
	evaluate := func() {
		locked(func() {
			for i, n := range evaluation.learnables {
				_ = G.Let(n, m.learnables[i].Value())
			}
		})
		evaluation.backward(100, sample)
		trace = append(trace, flatten(evaluation.loss)...)
	}
	for range 2 {
		for _, b := range job.Batches(12*batch, batch, 1) {
			switch b.Start / batch {
			case 2:
				kernels.Scale(vector(m.learnables[0].Value()), 0.9)
			case 4:
				locked(func() { _ = G.Let(m.learnables[1], randomDense(dt, 9, 4, 2)) })
			case 6:
				G.WithEps(0)(inner) // has no kernel
			case 7:
				G.WithEps(1e-6)(inner)
			}
			if m.backward(b.Start, sample); b.Start == 9*batch {
				m.scaleGradient(0.5)
				kernels.Scale(vector(m.learnables[1].Value()), 0.9)
			}
			m.step(s)
			evaluate()
		}
		m.backward(0, sample)
		m.step(inner)
		evaluate()
		for range job.Batches(batch, batch, 1) { // frees the weights
		}
		evaluate()
		for i := range 3 {
			m.backward(i, sample)
			m.step(s)
		}
	}
	return append(trace, m.weights()...)
}

func TestSolverOnGPUSeesEdits(t *testing.T) {
	d := newTestDriver(t)
	d.order("delay=3")
	for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
		train := func(wrap func(G.Solver) G.Solver) *cluster {
			return ranks(1, func(job *Job, _ int) []float64 {
				defer d.assign(job)()
				solver := adam()
				return edits(job, dt, solver, wrap(solver))
			})
		}
		onGPU, onCPU := train(func(s G.Solver) G.Solver { return s }), train(func(s G.Solver) G.Solver { return customSolver{s} })
		checkClose(t, onGPU.must(t), onCPU.must(t), 0)
		if !said(onGPU, "the solver runs on the GPU") || said(onGPU, "runs on the CPU") || !said(onCPU, "customSolver has no GPU kernel") {
			t.Errorf("the jobs said %q and %q", onGPU.Said(), onCPU.Said())
		}
	}
}

func TestStateStaysOnGPU(t *testing.T) {
	const size, width, warmUp, steps = 2, 200, 4, 4
	d := newTestDriver(t)
	for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
		var up, down int
		c := ranks(size, func(job *Job, _ int) []float64 {
			defer d.assign(job)()
			m := newRegression(dt, 2, 1, func(m *regression, h *G.Node) *G.Node {
				for i, shape := range [][]int{{4, width}, {width, width}, {width, width}, {width, 4}} {
					w := G.NodeFromAny(m.g, randomDense(dt, uint64(i), shape...), G.WithName(fmt.Sprint("layer", i)))
					if job.Keep(w); i == 1 { // the others are frozen
						m.learnables = append(m.learnables, w)
					}
					h = G.Must(G.Mul(h, w))
				}
				return h
			}).compile(job)
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(size*2*(warmUp+steps+1), 2, 1) {
				if job.Rank() == 0 && (b.Step == warmUp || b.Step == warmUp+steps) {
					up, down = d.call("fakeUploaded"), d.call("fakeDownloaded")
				}
				job.Mean("barrier", 1.0, 1)
				m.backward(b.Start, sample)
				m.step(s)
			}
			return m.weights()
		})
		c.Guards.VerifyEvery = steps
		c.must(t)
		// A float32 gradient comes down, its average goes up, and the weight comes down. The ranks compare two moments once.
		element, perWeight := float64(dt.Size()), 1.0/(size*steps*width*width)
		got, want := []float64{float64(up) * perWeight, float64(down) * perWeight}, []float64{element, 4 + element + 2*element/steps}
		t.Logf("%v: %.2f bytes per weight and step, up and down", dt, got)
		if approx.MaxDiff(got, want) > 0.2 {
			t.Errorf("%v: %.2f bytes per weight and step, want %v", dt, got, want)
		}
	}
}

func TestFaultAtEveryCallOnGPU(t *testing.T) {
	d := newTestDriver(t)
	checkFaultAtEveryCall(t, "two phases", func(job *Job, fault func(), save func([]float64)) []float64 {
		defer d.assign(job)()
		return twoPhases(job, fault, save)
	})
}

// trainOnGPU returns a cluster that trains the usual regression, and calls between before each update.
func trainOnGPU(d *testDriver, size int, between func(*Job, *regression, Batch)) *cluster {
	return ranks(size, func(job *Job, _ int) []float64 {
		defer d.assign(job)()
		m := newRegression(G.Float32, batch, 1, nil).compile(job)
		s := job.Solver(adam(), m.learnables)
		for _, b := range job.Batches(samples, batch, epochs) {
			if m.backward(b.Start, sample); between != nil && !b.Discarded {
				between(job, m, b)
			}
			m.step(s)
		}
		return m.weights()
	})
}

func TestDivergedMomentsOnGPUAreRepaired(t *testing.T) {
	d := newTestDriver(t)
	c := trainOnGPU(d, 3, func(job *Job, _ *regression, b Batch) {
		if job.Rank() == 1 && b.Step == 4 {
			job.checkGPU(job.state.resident.MoveAllToHost())
			for i := range 4 {
				kernels.Scale(vector(job.state.solvers[0].inside.Moment(i/2, i%2)), 2)
			}
		}
	})
	c.Guards.VerifyEvery = 2
	if checkClose(t, c.must(t), trainOnGPU(d, 3, nil).must(t), 0); !said(c, "and 5 more tensors: repaired") {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestSolverMovesToCPUWhenGPUIsFull(t *testing.T) {
	d := newTestDriver(t)
	c := trainOnGPU(d, 1, func(job *Job, _ *regression, b Batch) {
		if b.Step == 4 {
			d.order("memory=1")
			job.checkGPU(job.state.resident.Keep("another", kernels.Of(make([]float64, 10))))
			d.order("")
		}
	})
	if checkClose(t, c.must(t), trainOnGPU(d, 1, nil).must(t), 0); !said(c, "does not fit on the GPU") {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestLostGPULeavesLastCheckpointIntact(t *testing.T) {
	d := newTestDriver(t)
	saves := control.Checkpointing{Dir: t.TempDir(), Every: 3, Resume: true}
	c := trainOnGPU(d, 1, func(_ *Job, _ *regression, b Batch) {
		if b.Step == 11 {
			d.order("lose=1")
		}
	})
	c.Saves = saves
	if _, err := c.run(); !device.Gone(err) {
		t.Fatalf("got the error %v, want a lost GPU", err)
	}
	d.order("")
	c = trainOnGPU(d, 1, nil)
	c.Saves = saves
	checkClose(t, c.must(t), trainOnGPU(d, 1, nil).must(t), 0)
}
