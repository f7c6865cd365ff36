package dist

import (
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

func TestResumeNoticesChangedFrozenWeights(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Resume: true}
	for _, run := range []struct {
		seed  uint64
		warns bool
	}{{1, false}, {1, false}, {2, true}} {
		c := ranks(1, func(job *Job, _ int) []float64 { return withFrozen(job, run.seed, false) })
		c.Saves = saves
		c.must(t)
		if said(c, "pass frozen weights to job.Keep") != run.warns {
			t.Errorf("seed %d: the job said %q", run.seed, c.Said())
		}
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
	c.must(t)
	if len(c.Said()) > 0 {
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

func TestIgnoredBatchIsReported(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 {
		return reading(job, func(i int) ([]float64, float64) { return sample(i % batch) })
	})
	c.must(t)
	if !said(c, "same gradients from different batches") {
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
	if err != nil || !slices.EqualFunc(got, want, slices.Equal) || !said(c, "rank 1 (host h) had different values in w2") {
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
	checkClose(t, got, m.weights(), 1e-12)
	if !c.reports[10].Skipped {
		t.Errorf("step 11 is reported as %+v, want it skipped", c.reports[10])
	}
	want, _ := run(control.OnNaNStop, -1)
	got, c = run(control.OnNaNRestore, 10)
	checkClose(t, got, want, 0)
	if !said(c, "resumed from") {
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
		"job.Loss got a *tensor.Dense that is not a scalar": during(func(job *Job, m *regression, _ Batch) { job.Loss(m.x.Value()) }),
		"job.Solver was called inside a loop":               during(func(job *Job, m *regression, _ Batch) { job.Solver(adam(), m.learnables) }),
		"solver.Step: no learnable has a gradient": func(job *Job, _ int) []float64 {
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
		"job.Mean was called inside a loop over job.Validation": func(job *Job, _ int) []float64 {
			for range job.Validation(samples, batch) {
				job.Mean("loss", 1, 1)
			}
			return nil
		},
		"while another rank calls it for something else": func(job *Job, _ int) []float64 {
			return []float64{job.Mean([]string{"loss", "accuracy"}[job.Rank()], 1, 1)}
		},
		"job.Broadcast got a int: want a pointer": func(job *Job, _ int) []float64 {
			job.Broadcast(1)
			return nil
		},
		"if each rank has its own samples, loop over job.Shard": func(job *Job, _ int) []float64 {
			for range job.Batches(samples+job.Rank(), batch, 1) {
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
