package dist

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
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
