package dist

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

func TestKillLosesNothing(t *testing.T) {
	eachSolver(t, func(t *testing.T, dt tensor.Dtype, solver func() G.Solver) {
		want := ranks(3, func(job *Job, _ int) []float64 { return usual(job, dt, solver(), nil) }).must(t)
		if slices.Equal(want, newRegression(dt, batch, 1, nil).weights()) {
			t.Fatal("the weights have not changed")
		}
		c := ranks(3, nil)
		first, second := once(func() { c.Kill(0) }), once(func() { c.Kill(1) })
		c.program = func(job *Job, _ int) []float64 {
			return usual(job, dt, solver(), func(_ *regression, b Batch) {
				first(b.Step == 3)
				second(b.Step == 6)
			})
		}
		checkClose(t, c.must(t), want, 0)
		if c.processes != 5 {
			t.Errorf("%d processes ran, want 5", c.processes)
		}
	})
}

// A rank is lost after the first of two solvers has applied its update.
func TestKillBetweenTwoSolvers(t *testing.T) {
	run := func(killAt int) []float64 {
		c := ranks(3, nil)
		kill := once(func() { c.Kill(2) })
		c.program = func(job *Job, _ int) []float64 {
			a, b := newRegression(G.Float32, batch, 1, nil), newRegression(G.Float64, batch, 5, nil)
			first, second := job.Solver(adam(), a.learnables), job.Solver(solvers["Momentum"](), b.learnables)
			for _, batch := range job.Batches(samples, batch, epochs) {
				noisy := func(i int) ([]float64, float64) {
					x, y := sample(i)
					return x, y + batch.Rand.NormFloat64()
				}
				a.backward(batch.Start, noisy)
				a.step(first)
				kill(batch.Step == killAt)
				b.backward(batch.Start, noisy)
				b.step(second)
			}
			return append(a.weights(), b.weights()...)
		}
		return c.must(t)
	}
	checkClose(t, run(4), run(-1), 0)
}

func TestGraphRebuiltForEveryBatch(t *testing.T) {
	run := func(killAt int) []float64 {
		c := ranks(3, nil)
		kill := once(func() { c.Kill(0) })
		c.program = func(job *Job, _ int) []float64 {
			w, scale := randomDense(G.Float64, 1, features), G.NewF64(1)
			bind := func(g *G.ExprGraph) G.Nodes {
				return G.Nodes{G.NodeFromAny(g, w, G.WithName("w")), G.NewScalar(g, G.Float64, G.WithName("scale"), G.WithValue(scale))}
			}
			var nodes G.Nodes
			locked(func() { nodes = bind(G.NewGraph()) })
			s := job.Solver(adam(), nodes)
			for _, b := range job.Batches(samples, 1, 1) {
				locked(func() {
					g := G.NewGraph()
					nodes = bind(g)
					x, y := sample(b.Start)
					out := G.Must(G.Mul(G.NodeFromAny(g, dense(G.Float64, x, features), G.WithName("x")), nodes[0]))
					G.Must(G.Square(G.Must(G.Sub(G.Must(G.Mul(out, nodes[1])), G.NewConstant(y)))))
					if err := G.NewLispMachine(g).RunAll(); err != nil {
						panic(err)
					}
				})
				kill(b.Step == killAt)
				if err := s.Step(G.NodesToValueGrads(nodes)); err != nil {
					panic(err)
				}
			}
			return flatten(w, scale)
		}
		return c.must(t)
	}
	want := run(-1)
	if want[0] == flatten(randomDense(G.Float64, 1, features))[0] || want[features] == 1 {
		t.Fatalf("the weights %v were not trained", want)
	}
	checkClose(t, run(5), want, 0)
}

func TestDropoutAndBatchNormSurviveAKill(t *testing.T) {
	run := func(killAt int) []float64 {
		c := ranks(2, nil)
		kill := once(func() { c.Kill(1) })
		c.program = func(job *Job, _ int) []float64 {
			var norm *G.BatchNormOp
			m := newRegression(G.Float64, batch, 1, func(m *regression, h *G.Node) *G.Node {
				scale := G.NewMatrix(m.g, m.dt, G.WithShape(batch, 4), G.WithName("scale"), G.WithInit(G.Ones()))
				bias := G.NewMatrix(m.g, m.dt, G.WithShape(batch, 4), G.WithName("bias"), G.WithInit(G.Zeroes()))
				h, _, _, op, err := G.BatchNorm(h, scale, bias, 0.1, 1e-5)
				norm = op
				return G.Must(G.Dropout(G.Must(h, err), 0.25))
			})
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, epochs) {
				m.backward(b.Start, sample)
				kill(b.Step == killAt)
				m.step(s)
			}
			mean, variance := norm.Stats()
			return append(m.weights(), flatten(mean, variance)...)
		}
		return c.must(t)
	}
	checkClose(t, run(7), run(-1), 0)
}

func TestAccumulatedGradientsSurviveAKill(t *testing.T) {
	run := func(killAt int) []float64 {
		c := ranks(2, nil)
		kill := once(func() { c.Kill(1) })
		c.program = func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, epochs) {
				m.backward(b.Start, sample)
				kill(b.Step == killAt)
				if b.Step%3 == 2 {
					m.step(s)
				}
			}
			return m.weights()
		}
		return c.must(t)
	}
	want := run(-1)
	for _, step := range []int{3, 4, 5} {
		checkClose(t, run(step), want, 0)
	}
}

// perEpoch has a loop and a new solver for each epoch, and changes the weights between loops.
func perEpoch(job *Job, epochs int, at func(epoch int, b *Batch)) []float64 {
	m := newRegression(G.Float64, batch, 1, nil)
	count := 0
	job.Keep(&count)
	for epoch := range epochs {
		s := job.Solver(adam(), m.learnables)
		for _, b := range job.Batches(samples, batch, 1) {
			m.backward(b.Start, sample)
			at(epoch, &b)
			count++
			s.Set(G.WithLearnRate(0.1 / float64(count)))
			m.step(s)
		}
		at(epoch, nil)
		m.learnables[0].Value().(*tensor.Dense).Float64s()[0] /= 2
	}
	return append(m.weights(), float64(count))
}

func TestLoopForEachEpoch(t *testing.T) {
	want := ranks(3, func(job *Job, _ int) []float64 { return perEpoch(job, epochs, func(int, *Batch) {}) }).must(t)
	if count := want[len(want)-1]; count != 8 {
		t.Errorf("the kept counter is %v, want 8: trial passes must not count", count)
	}
	for killIn := range epochs {
		for _, inLoop := range []bool{true, false} {
			c := ranks(3, nil)
			kill := once(func() { c.Kill(0) })
			c.program = func(job *Job, _ int) []float64 {
				return perEpoch(job, epochs, func(epoch int, b *Batch) { kill(epoch == killIn && inLoop == (b != nil && b.Start >= 3*batch)) })
			}
			checkClose(t, c.must(t), want, 0)
		}
	}
}

func TestResume(t *testing.T) {
	long := func(epochs int) func(*Job, int) []float64 {
		return func(job *Job, _ int) []float64 {
			m := newRegression(G.Float32, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, epochs) {
				m.backward(b.Start, sample)
				m.step(s)
			}
			return m.weights()
		}
	}
	many := func(epochs int) func(*Job, int) []float64 {
		return func(job *Job, _ int) []float64 { return perEpoch(job, epochs, func(int, *Batch) {}) }
	}
	for name, program := range map[string]func(int) func(*Job, int) []float64{"one loop": long, "a loop per epoch": many} {
		t.Run(name, func(t *testing.T) {
			want := ranks(2, program(4)).must(t)
			saves := control.Checkpointing{Dir: t.TempDir(), Resume: true}
			for _, part := range []struct{ epochs, steps int }{{2, 6}, {4, 6}, {4, 0}} {
				c := ranks(2, program(part.epochs))
				c.Saves = saves
				if got := c.must(t); part.epochs == 4 {
					checkClose(t, got, want, 0)
				}
				if len(c.reports) != part.steps {
					t.Errorf("up to epoch %d: %d steps, want %d", part.epochs, len(c.reports), part.steps)
				}
			}
			c := ranks(2, usualAdam)
			c.Saves = saves
			if _, err := c.run(); err == nil || !strings.Contains(err.Error(), "resume") {
				t.Errorf("another program resumed with the error %v", err)
			}
		})
	}
}

func TestBreakOnSharedLoss(t *testing.T) {
	run := func(killAt int) []float64 {
		c := ranks(3, nil)
		kill := once(func() { c.Kill(1) })
		c.program = func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, 100) {
				m.backward(b.Start, sample)
				job.Loss(m.loss)
				m.step(s)
				kill(b.Step == killAt)
				if b.Step == 7 && !b.Discarded {
					break
				}
			}
			kill(killAt == 8)
			return m.weights()
		}
		return c.must(t)
	}
	want := ranks(3, usualAdam).must(t)
	for _, killAt := range []int{-1, 7, 8} {
		checkClose(t, run(killAt), want, 0)
	}
}

func TestReplacementDoesRank0sWorkAfterTheLoop(t *testing.T) {
	c := ranks(3, nil)
	var leaders []int
	c.program = func(job *Job, process int) []float64 {
		weights := usualAdam(job, process)
		if job.Rank() == 0 {
			if leaders = append(leaders, process); len(leaders) == 1 {
				c.Kill(0)
			}
		}
		return weights
	}
	c.must(t)
	if len(leaders) != 2 || leaders[1] != 3 {
		t.Errorf("processes %v did rank 0's work, want a first one and its replacement, 3", leaders)
	}
}
