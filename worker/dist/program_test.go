package dist

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// cluster runs a program's processes as goroutines.
type cluster struct {
	seattest.Job
	// program is a process's main function. Processes are numbered in the order in which they start.
	program func(job *Job, process int) []float64

	mu        sync.Mutex
	processes int
	contexts  []context.Context // by process
	results   [][]float64
	reports   []control.Report // rank 0's
}

// gorgoniaMu serializes gorgonia, which keeps pools and counters in package variables.
var gorgoniaMu sync.Mutex

func locked(f func()) {
	gorgoniaMu.Lock()
	defer gorgoniaMu.Unlock()
	f()
}

// run returns what the processes that finished have returned.
func (c *cluster) run() ([][]float64, error) {
	heard := c.Heard
	c.Heard = func(j *seattest.Job, r control.Report) {
		if r.Rank == 0 {
			c.mu.Lock()
			c.reports = append(c.reports, r)
			c.mu.Unlock()
		}
		if heard != nil {
			heard(j, r)
		}
	}
	c.Main = c.process
	err := c.Run()
	return c.results, err
}

func (c *cluster) process(ctx context.Context) (err error) {
	c.mu.Lock()
	number := c.processes
	c.processes++
	c.contexts = append(c.contexts, ctx)
	c.mu.Unlock()
	job := start(func(f func(context.Context) error) int {
		if err = f(ctx); err != nil && !errors.Is(err, worker.ErrReleased) {
			return 1
		}
		return 0
	}, func(int) { runtime.Goexit() })
	var main sync.WaitGroup
	main.Go(func() {
		result := c.program(job, number)
		job.Close()
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.results = append(c.results, result)
		}
	})
	main.Wait()
	<-job.link.ended
	return err
}

// kill kills a process, and starts a replacement if replace is set.
func (c *cluster) kill(process int, replace bool) {
	c.mu.Lock()
	ctx := c.contexts[process]
	c.mu.Unlock()
	c.KillProcess(ctx, replace)
}

// must runs the job, and returns the result that all ranks agree on.
func (c *cluster) must(t *testing.T) []float64 {
	t.Helper()
	results, err := c.run()
	if err != nil || len(results) == 0 {
		t.Fatalf("the job gave %d results and the error %v", len(results), err)
	}
	for _, r := range results {
		if !slices.Equal(r, results[0]) {
			t.Fatalf("ranks end with %v and %v", results[0], r)
		}
	}
	return results[0]
}

// once returns a function that calls f the first time that its condition holds.
func once(f func()) func(bool) {
	var o sync.Once
	return func(now bool) {
		if now {
			o.Do(f)
		}
	}
}

func checkClose(t *testing.T, got, want []float64, tolerance float64) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(a, b float64) bool { return approx.Equal(a, b, tolerance) }) {
		t.Errorf("got %v, want %v", got, want)
	}
}

const features = 3

// sample returns the features and the target of sample i.
func sample(i int) (x []float64, y float64) {
	x = []float64{math.Sin(float64(i)), math.Cos(float64(3 * i)), float64(i%5) / 5}
	return x, x[0] - 2*x[1]*x[2]
}

func dense(dt tensor.Dtype, values []float64, shape ...int) *tensor.Dense {
	t := tensor.New(tensor.Of(dt), tensor.WithShape(shape...))
	for i, v := range values {
		if dt == tensor.Float32 {
			t.Float32s()[i] = float32(v)
		} else {
			t.Float64s()[i] = v
		}
	}
	return t
}

func randomDense(dt tensor.Dtype, seed uint64, shape ...int) *tensor.Dense {
	r := rand.New(rand.NewPCG(seed, 1))
	values := make([]float64, tensor.Shape(shape).TotalSize())
	for i := range values {
		values[i] = r.NormFloat64() / 2
	}
	return dense(dt, values, shape...)
}

func flatten(values ...G.Value) (all []float64) {
	for _, v := range values {
		if data := vector(v); data.Type == kernels.Float64 {
			all = append(all, kernels.As[float64](data)...)
		} else {
			for _, x := range kernels.As[float32](data) {
				all = append(all, float64(x))
			}
		}
	}
	return all
}

// regression is a perceptron with a mean loss on a tape machine.
type regression struct {
	g          *G.ExprGraph
	dt         tensor.Dtype
	rows       int
	x, y       *G.Node
	learnables G.Nodes
	loss       G.Value
	vm         G.VM
}

// newRegression builds the graph. hidden may change the hidden layer.
func newRegression(dt tensor.Dtype, rows int, seed uint64, hidden func(*regression, *G.Node) *G.Node) *regression {
	gorgoniaMu.Lock()
	defer gorgoniaMu.Unlock()
	m := &regression{g: G.NewGraph(), dt: dt, rows: rows}
	m.x = G.NewMatrix(m.g, dt, G.WithShape(rows, features), G.WithName("x"))
	m.y = G.NewMatrix(m.g, dt, G.WithShape(rows, 2), G.WithName("y"))
	w1 := G.NodeFromAny(m.g, randomDense(dt, seed, features, 4), G.WithName("w1"))
	w2 := G.NodeFromAny(m.g, randomDense(dt, seed+1, 4, 2), G.WithName("w2"))
	m.learnables = G.Nodes{w1, w2}
	h := G.Must(G.Tanh(G.Must(G.Mul(m.x, w1))))
	if hidden != nil {
		h = hidden(m, h)
	}
	cost := G.Must(G.Mean(G.Must(G.Square(G.Must(G.Sub(G.Must(G.Mul(h, w2)), m.y))))))
	G.Read(cost, &m.loss)
	if _, err := G.Grad(cost, m.learnables...); err != nil {
		panic(err)
	}
	m.vm = G.NewTapeMachine(m.g, G.BindDualValues(m.learnables...))
	return m
}

// backward adds the gradients of the samples from start on.
func (m *regression) backward(start int, read func(int) ([]float64, float64)) {
	gorgoniaMu.Lock()
	defer gorgoniaMu.Unlock()
	var xs, ys []float64
	for i := range m.rows {
		x, y := read(start + i)
		xs, ys = append(xs, x...), append(ys, y, -y)
	}
	defer m.vm.Reset()
	if err := errors.Join(G.Let(m.x, dense(m.dt, xs, m.rows, features)), G.Let(m.y, dense(m.dt, ys, m.rows, 2)), m.vm.RunAll()); err != nil {
		panic(err)
	}
}

func (m *regression) step(s G.Solver) {
	if err := s.Step(G.NodesToValueGrads(m.learnables)); err != nil {
		panic(fmt.Sprint(err))
	}
}

func (m *regression) weights() (all []float64) {
	for _, n := range m.learnables {
		all = append(all, flatten(n.Value())...)
	}
	return all
}

// Sizes of the usual test: 6 batches per epoch.
const samples, batch, epochs = 24, 4, 4

// usual trains a regression for the usual sizes, and calls between after each backward pass.
func usual(job *Job, dt tensor.Dtype, solver G.Solver, between func(*regression, Batch)) []float64 {
	m := newRegression(dt, batch, 1, nil)
	s := job.Solver(solver, m.learnables)
	for _, b := range job.Batches(samples, batch, epochs) {
		m.backward(b.Start, sample)
		job.Loss(m.loss)
		if between != nil {
			between(m, b)
		}
		m.step(s)
	}
	return m.weights()
}

func adam() G.Solver { return G.NewAdamSolver(G.WithLearnRate(0.05)) }

func usualAdam(job *Job, _ int) []float64 { return usual(job, G.Float64, adam(), nil) }
