package dist

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/seat/seattest"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var solvers = map[string]func() G.Solver{
	"Vanilla":         func() G.Solver { return G.NewVanillaSolver(G.WithLearnRate(0.1), G.WithBatchSize(2)) },
	"Momentum":        func() G.Solver { return G.NewMomentum(G.WithLearnRate(0.1)) },
	"RMSProp":         func() G.Solver { return G.NewRMSPropSolver(G.WithLearnRate(0.001), G.WithL2Reg(0.01), G.WithClip(5)) },
	"AdaGrad":         func() G.Solver { return G.NewAdaGradSolver(G.WithLearnRate(0.1)) },
	"Adam":            adam,
	"AdamW":           func() G.Solver { return G.NewAdamW(G.WithLearnRate(0.05)) },
	"BarzilaiBorwein": func() G.Solver { return G.NewBarzilaiBorweinSolver(G.WithLearnRate(0.05), G.WithClip(0.2)) },
}

func eachSolver(t *testing.T, test func(t *testing.T, dt tensor.Dtype, solver func() G.Solver)) {
	for name, solver := range solvers {
		for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
			if name == "BarzilaiBorwein" && dt == G.Float32 {
				continue // gorgonia's own code is for float64 only
			}
			t.Run(fmt.Sprint(name, "/", dt), func(t *testing.T) { test(t, dt, solver) })
		}
	}
}

func ranks(n int, program func(*Job, int) []float64) *cluster {
	return &cluster{Job: seattest.Job{Ranks: n, Guards: control.Guards{VerifyEvery: 2}}, program: program}
}

func said(c *cluster, text string) bool {
	return slices.ContainsFunc(c.Said(), func(line string) bool { return strings.Contains(line, text) })
}

// n ranks with batches of 4 compute what the unported program does with batches of 4n. One rank gives the same bits.
func TestEqualsUnportedProgram(t *testing.T) {
	eachSolver(t, func(t *testing.T, dt tensor.Dtype, solver func() G.Solver) {
		if _, broken := solver().(*G.AdamW); broken {
			return // see TestAdamW in package inside
		}
		for n, tolerance := range map[int]float64{1: 0, 3: 1e-4} {
			m, s := newRegression(dt, n*batch, 1, nil), solver()
			for step := range epochs * samples / m.rows {
				m.backward(step*m.rows%samples, sample)
				m.step(s)
			}
			got := ranks(n, func(job *Job, _ int) []float64 { return usual(job, dt, solver(), nil) }).must(t)
			checkClose(t, got, m.weights(), tolerance)
		}
	})
}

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

func TestAllRanksStartFromRank0(t *testing.T) {
	program := func(job *Job, _ int) []float64 {
		m := newRegression(G.Float64, batch, 1+10*uint64(job.Rank()), nil)
		s := job.Solver(adam(), m.learnables)
		for _, b := range job.Batches(samples, batch, epochs) {
			m.backward(b.Start, sample)
			m.step(s)
		}
		return m.weights()
	}
	checkClose(t, ranks(3, program).must(t), ranks(3, usualAdam).must(t), 0)
}

// With 4 ranks the second step of an epoch has 2 batches, and the other two ranks must not count.
func TestLastStepOfEpochIgnoresIdleRanks(t *testing.T) {
	sgd := func() G.Solver { return G.NewVanillaSolver(G.WithLearnRate(0.1)) }
	large, small := newRegression(G.Float64, 16, 1, nil), newRegression(G.Float64, 8, 1, nil)
	var losses []float64
	for range epochs {
		for start, pair := range [][2]*regression{{large, small}, {small, large}} {
			m, other := pair[0], pair[1]
			m.backward(16*start, sample)
			losses = append(losses, flatten(m.loss)...)
			m.step(sgd())
			for i, n := range m.learnables {
				copy(vector(other.learnables[i].Value()).Bytes, vector(n.Value()).Bytes)
			}
		}
	}
	c := ranks(4, func(job *Job, _ int) []float64 { return usual(job, G.Float64, sgd(), nil) })
	checkClose(t, c.must(t), large.weights(), 1e-12)
	var reported []float64
	for i, r := range c.reports {
		reported = append(reported, r.Loss)
		got := []int{r.Step, r.Steps, r.Epoch, r.Epochs, r.StepOfEpoch, r.StepsPerEpoch, r.Samples}
		if want := []int{i + 1, 8, i/2 + 1, 4, i%2 + 1, 2, 16 - 8*(i%2)}; !slices.Equal(got, want) {
			t.Errorf("report %d: steps, epochs and samples are %v, want %v", i, got, want)
		}
	}
	checkClose(t, reported, losses, 1e-12)
}

func TestResizeTrainsEveryBatchOnce(t *testing.T) {
	var mu sync.Mutex
	seen := map[[2]int]int{}
	c := ranks(2, func(job *Job, _ int) []float64 {
		m := newRegression(G.Float32, 2, 1, nil)
		s := job.Solver(adam(), m.learnables)
		for _, b := range job.Batches(51, 2, 6) {
			m.backward(b.Start, sample)
			m.step(s)
			mu.Lock()
			for _, i := range b.Shuffled() {
				if !b.Discarded {
					seen[[2]int{b.Epoch, i}]++
				}
			}
			mu.Unlock()
		}
		return m.weights()
	})
	grow, shrink := once(func() { c.Resize(4) }), once(func() { c.Resize(3) })
	c.Heard = func(_ *seattest.Job, r control.Report) {
		grow(r.Step == 3)
		shrink(r.Size == 4)
	}
	c.must(t)
	if len(seen) != 6*50 {
		t.Errorf("%d samples were trained, want %d", len(seen), 6*50)
	}
	for key, n := range seen {
		if n != 1 {
			t.Errorf("epoch %d trained sample %d %d times", key[0], key[1], n)
		}
	}
	for _, line := range []string{"global batch changes from 4 to 8", "global batch changes from 8 to 6", "leaves out 1 of 51"} {
		if !said(c, line) {
			t.Errorf("the job said %q, want %q", c.Said(), line)
		}
	}
}

// A rank is lost after the first of two solvers has applied its update, which must be undone.
func TestTwoSolversRollBackTogether(t *testing.T) {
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

func TestGradientsAccumulateAcrossLoops(t *testing.T) {
	run := func(loops int) []float64 {
		return ranks(2, func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for range loops {
				for _, b := range job.Batches(samples, batch, epochs/loops) { // 3 steps per epoch
					m.backward(b.Start, sample)
					if b.Step%2 == 1 {
						m.step(s)
					}
				}
			}
			return m.weights()
		}).must(t)
	}
	checkClose(t, run(epochs), run(1), 0)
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

func TestResumeNoticesChangedFrozenWeights(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Resume: true}
	for _, run := range []struct {
		seed  uint64
		warns bool
	}{{1, false}, {1, false}, {2, true}} {
		c := ranks(1, func(job *Job, _ int) []float64 { return withFrozen(job, run.seed, false) })
		c.Saves = saves
		if c.must(t); said(c, "pass frozen weights to job.Keep") != run.warns {
			t.Errorf("seed %d: the job said %q", run.seed, c.Said())
		}
	}
}

func TestBreakOnSharedLoss(t *testing.T) {
	run := func(killAt int) ([]float64, *cluster) {
		c := ranks(3, nil)
		kill := once(func() { c.Kill(1) })
		c.program = func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, 100) {
				m.backward(b.Start, sample)
				job.Loss(m.loss)
				m.step(s)
				if kill(b.Step == killAt); b.Step == 7 && !b.Discarded {
					break
				}
			}
			kill(killAt == 8)
			return m.weights()
		}
		return c.must(t), c
	}
	want := ranks(3, usualAdam).must(t)
	for _, killAt := range []int{-1, 8} {
		got, _ := run(killAt)
		checkClose(t, got, want, 0)
	}
	if got, c := run(7); !slices.Equal(got, want) && !said(c, "left its loop while a rank was lost") {
		t.Errorf("the last step was lost, and the job said only %q", c.Said())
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

func withFrozen(job *Job, seed uint64, keep bool) []float64 {
	var frozen *G.Node
	m := newRegression(G.Float64, batch, 1, func(m *regression, h *G.Node) *G.Node {
		frozen = G.NodeFromAny(m.g, randomDense(m.dt, seed, 4, 4), G.WithName("frozen"))
		return G.Must(G.Mul(h, frozen))
	})
	s := job.Solver(adam(), m.learnables)
	if keep {
		job.Keep(frozen)
	}
	for _, b := range job.Batches(samples, batch, epochs) {
		m.backward(b.Start, sample)
		m.step(s)
	}
	return m.weights()
}

func TestKeepSharesFrozenWeights(t *testing.T) {
	got := ranks(3, func(job *Job, _ int) []float64 { return withFrozen(job, uint64(job.Rank()), true) }).must(t)
	checkClose(t, got, ranks(3, func(job *Job, _ int) []float64 { return withFrozen(job, 0, false) }).must(t), 0)
}

// reading trains with another function for reading samples.
func reading(job *Job, read func(int) ([]float64, float64)) []float64 {
	m := newRegression(G.Float64, batch, 1, nil)
	s := job.Solver(adam(), m.learnables)
	for _, b := range job.Batches(samples, batch, epochs) {
		m.backward(b.Start, read)
		m.step(s)
	}
	return m.weights()
}

func TestRandomInputsAreNotADisagreement(t *testing.T) {
	c := ranks(3, func(job *Job, process int) []float64 {
		reads := 0.0
		return reading(job, func(i int) ([]float64, float64) {
			x, y := sample(i)
			reads++
			x[0] += math.Sin(reads * float64(process+1))
			return x, y
		})
	})
	if c.must(t); len(c.Said()) > 0 {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestDataCheckCanBeTurnedOff(t *testing.T) {
	for _, byFlag := range []bool{false, true} {
		c := ranks(2, func(job *Job, _ int) []float64 {
			job.SkipDataCheck = !byFlag
			return reading(job, func(i int) ([]float64, float64) { return sample(i + 100*job.Rank()) })
		})
		if byFlag {
			c.Guards.VerifyEvery = 0
		}
		c.must(t)
	}
}

// A resumed process has never computed the gradient of a weight that only an earlier phase trained.
func TestMissingGradientCountsAsZero(t *testing.T) {
	got := ranks(2, func(job *Job, _ int) []float64 {
		m := newRegression(G.Float64, batch, 1, nil)
		locked(func() {
			m.learnables = slices.Insert(m.learnables, 0, G.NodeFromAny(G.NewGraph(), dense(m.dt, []float64{7, 8}, 2), G.WithName("idle")))
		})
		s := job.Solver(adam(), m.learnables)
		for index := range job.Batches(samples, batch, epochs) {
			m.backward(index*batch, sample)
			m.step(s)
		}
		return m.weights()
	}).must(t)
	checkClose(t, got, append([]float64{7, 8}, ranks(2, usualAdam).must(t)...), 0)
}

func TestStopAfterWithALoopPerEpoch(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 { return perEpoch(job, epochs, func(int, *Batch) {}) })
	c.Guards.StopAfter = 2
	if results, _ := c.run(); len(results) > 0 || len(c.reports) != 6 {
		t.Errorf("%d steps and %d finished ranks, want 6 and none", len(c.reports), len(results))
	}
}

func TestLimitsStopAtTheExactStep(t *testing.T) {
	for steps, guards := range map[int]control.Guards{5: {MaxSteps: 5}, 6: {StopAfter: 2}} {
		c := ranks(2, usualAdam)
		c.Guards, c.Saves = guards, control.Checkpointing{Dir: t.TempDir(), Resume: true}
		if results, _ := c.run(); len(results) > 0 || len(c.reports) != steps {
			t.Errorf("%+v: %d steps and %d finished ranks, want %d and none", guards, len(c.reports), len(results), steps)
		}
		rest := ranks(2, usualAdam)
		rest.Saves = c.Saves
		checkClose(t, rest.must(t), ranks(2, usualAdam).must(t), 0)
		if len(rest.reports) != 12-steps {
			t.Errorf("%+v: the resumed job trained %d steps, want %d", guards, len(rest.reports), 12-steps)
		}
	}
}

func TestIgnoredBatchIsReported(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 {
		return reading(job, func(i int) ([]float64, float64) { return sample(i % batch) })
	})
	if c.must(t); !said(c, "same gradients from different batches") {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestDivergedWeights(t *testing.T) {
	run := func(n int, diverges func(step int) bool) (*cluster, [][]float64, error) {
		c := ranks(n, func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, 5) {
				m.backward(b.Start, sample)
				m.step(s)
				if job.Rank() == 1 && !b.Discarded && diverges(b.Step) {
					m.learnables[1].Value().(*tensor.Dense).Float64s()[0]++
				}
			}
			return m.weights()
		})
		c.Guards.VerifyEvery = 1
		results, err := c.run()
		return c, results, err
	}
	_, want, _ := run(3, func(int) bool { return false })
	c, got, err := run(3, func(step int) bool { return step == 2 })
	if err != nil || !slices.EqualFunc(got, want, slices.Equal) || !said(c, "rank 1 (host h) held other bits in w2") {
		t.Errorf("one flip on one of 3 ranks gave %v, %v and %q; want %v and a warning", got, err, c.Said(), want)
	}
	for n, diverges := range map[int]func(int) bool{2: func(step int) bool { return step == 2 }, 3: func(int) bool { return true }} {
		if _, _, err := run(n, diverges); err == nil || !strings.Contains(err.Error(), "w2 is not the same on all ranks") {
			t.Errorf("%d ranks: got the error %v", n, err)
		}
	}
}

func TestOnNaN(t *testing.T) {
	run := func(onNaN string, poisoned int) ([]float64, *cluster) {
		c := ranks(2, nil)
		var poison sync.Once
		c.program = func(job *Job, _ int) []float64 {
			return usual(job, G.Float64, adam(), func(m *regression, b Batch) {
				if grad, _ := m.learnables[0].Grad(); b.Step == poisoned {
					poison.Do(func() { grad.(*tensor.Dense).Float64s()[0] = math.Inf(1) })
				}
			})
		}
		c.Guards.OnNaN, c.Saves = onNaN, control.Checkpointing{Dir: t.TempDir(), Every: 2}
		return c.must(t), c
	}
	m, s := newRegression(G.Float64, 2*batch, 1, nil), adam()
	for step := range 12 {
		if step != 10 {
			m.backward(step*m.rows%samples, sample)
			m.step(s)
		}
	}
	got, c := run(control.OnNaNSkip, 10)
	if checkClose(t, got, m.weights(), 1e-12); !c.reports[10].Skipped {
		t.Errorf("step 11 is reported as %+v, want it skipped", c.reports[10])
	}
	want, _ := run(control.OnNaNStop, -1)
	got, c = run(control.OnNaNRestore, 10)
	if checkClose(t, got, want, 0); !said(c, "resumed from") {
		t.Errorf("the job said %q, want it to go back to a checkpoint", c.Said())
	}
}

func TestRefusals(t *testing.T) {
	during := func(f func(job *Job, m *regression, b Batch)) func(*Job, int) []float64 {
		return func(job *Job, _ int) []float64 {
			return usual(job, G.Float64, adam(), func(m *regression, b Batch) { f(job, m, b) })
		}
	}
	for want, program := range map[string]func(*Job, int) []float64{
		"node frozen differs between ranks 0 and 1": func(job *Job, _ int) []float64 { return withFrozen(job, uint64(job.Rank()), false) },
		"node y differs between ranks 0 and 1": func(job *Job, process int) []float64 {
			reads := 0.0
			return reading(job, func(i int) ([]float64, float64) {
				x, y := sample(i)
				reads++
				x[0] += math.Sin(reads * float64(process+1)) // noise must not hide the difference
				return x, y + float64(job.Rank())
			})
		},
		"ranks 0 and 1 compute different gradients of w1": func(job *Job, _ int) []float64 {
			factor := G.NewConstant(float64(1 + job.Rank()))
			m := newRegression(G.Float64, batch, 1, func(_ *regression, h *G.Node) *G.Node { return G.Must(G.Mul(h, factor)) })
			s := job.Solver(adam(), m.learnables)
			for _, b := range job.Batches(samples, batch, 1) {
				m.backward(b.Start, sample)
				m.step(s)
			}
			return nil
		},
		"step 3: the gradient of w2 on rank 1 is not finite": during(func(job *Job, m *regression, b Batch) {
			if grad, _ := m.learnables[1].Grad(); b.Step == 2 && job.Rank() == 1 {
				grad.(*tensor.Dense).Float64s()[0] = math.NaN()
			}
		}),
		"rank 1 calls Step of solver 1 while rank 0 calls job.Loss": during(func(job *Job, _ *regression, _ Batch) {
			if job.Rank() == 0 {
				job.Loss(1.0)
			}
		}),
		"leaves the loop while rank 0 ends the loop's body": func(job *Job, _ int) []float64 {
			for _, b := range job.Batches(samples, batch, 1) {
				if b.Step == 1 && job.Rank() == 1 {
					break
				}
			}
			return nil
		},
		"rank 1 calls job.Close while rank 0 starts a loop": func(job *Job, process int) []float64 {
			if job.Rank() == 1 {
				return nil
			}
			return usualAdam(job, process)
		},
		"is float32[3 4] in this process, and float64[3 4] in the job": func(job *Job, _ int) []float64 {
			return usual(job, []tensor.Dtype{G.Float64, G.Float32}[job.Rank()], adam(), nil)
		},
		"job.Loss got a *tensor.Dense that is not one number": during(func(job *Job, m *regression, _ Batch) { job.Loss(m.x.Value()) }),
		"job.Solver was called inside a loop":                 during(func(job *Job, m *regression, _ Batch) { job.Solver(adam(), m.learnables) }),
		"solver.Step was called outside a loop": func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			m.step(job.Solver(adam(), m.learnables))
			return nil
		},
		"learnable 1 (w2) was not given to job.Solver": func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables[:1])
			for _, b := range job.Batches(samples, batch, 1) {
				m.backward(b.Start, sample)
				m.step(s)
			}
			return nil
		},
		"learnable 0 (x) has no value": func(job *Job, _ int) []float64 {
			job.Solver(adam(), G.Nodes{newRegression(G.Float64, batch, 1, nil).x})
			return nil
		},
		"no gradients were averaged": func(job *Job, _ int) []float64 {
			m, unwrapped := newRegression(G.Float64, batch, 1, nil), adam()
			for _, b := range job.Batches(samples, batch, 1) {
				m.backward(b.Start, sample)
				locked(func() { m.step(unwrapped) })
			}
			return nil
		},
		"the learnables are a []float64": func(job *Job, _ int) []float64 {
			job.Solver(adam(), []float64{1})
			return nil
		},
		"want 1 <= size <= samples": func(job *Job, _ int) []float64 {
			for range job.Batches(3, 4, 1) {
			}
			return nil
		},
	} {
		t.Run(want, func(t *testing.T) {
			if _, err := ranks(2, program).run(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v", err)
			}
		})
	}
}
