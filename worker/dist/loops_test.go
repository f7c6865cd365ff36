package dist

import (
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	G "gorgonia.org/gorgonia"
)

// counter is a model whose weight i has a gradient of -1 for sample i, so that its weights show how much each sample
// has counted.
type counter struct {
	x, w   *G.Node
	vm     G.VM
	solver *Solver
}

func newCounter(job *Job, samples int) *counter {
	m := &counter{}
	locked(func() {
		g := G.NewGraph()
		m.x = G.NewVector(g, G.Float64, G.WithShape(samples), G.WithName("x"))
		m.w = G.NewVector(g, G.Float64, G.WithShape(samples), G.WithName("w"), G.WithInit(G.Zeroes()))
		if _, err := G.Grad(G.Must(G.Sum(G.Must(G.HadamardProd(m.x, m.w)))), m.w); err != nil {
			panic(err)
		}
		m.vm = G.NewTapeMachine(g, G.BindDualValues(m.w))
	})
	m.solver = job.Solver(G.NewVanillaSolver(G.WithLearnRate(1)), m.w)
	return m
}

func (m *counter) backward(sample int) {
	locked(func() {
		row := make([]float64, m.x.Shape()[0])
		row[sample] = -1
		defer m.vm.Reset()
		if G.Let(m.x, dense(G.Float64, row, len(row))) != nil || m.vm.RunAll() != nil {
			panic("the machine has failed")
		}
	})
}

func (m *counter) step() { _ = m.solver.Step([]G.ValueGrad{m.w}) }

func TestAccumulationIgnoresDiscardedBatches(t *testing.T) {
	got := ranks(3, func(job *Job, _ int) []float64 {
		m := newCounter(job, 4)
		for i, b := range job.Batches(4, 1, 2) {
			if m.backward(i); b.Step == 3 {
				m.step()
			}
		}
		return flatten(m.w.Value())
	}).must(t)
	checkClose(t, got, slices.Repeat([]float64{2. / 3}, 4), 1e-15)
}

func TestShardUsesEverySampleOnce(t *testing.T) {
	got := ranks(2, func(job *Job, _ int) []float64 {
		m, shard := newCounter(job, 4), [][]int{{0}, {1, 2, 3}}[job.Rank()]
		for i := range job.Shard(len(shard), 1, 1) {
			m.backward(shard[i])
			m.step()
		}
		return flatten(m.w.Value())
	}).must(t)
	checkClose(t, got, []float64{0.5, 0.5, 1, 1}, 0)
}

func TestShardResumesOnOtherRanks(t *testing.T) {
	program := func(job *Job, _ int) []float64 {
		m, length := newCounter(job, 4), 4/job.Size()
		for i := range job.Shard(length, 1, 1) {
			m.backward(job.Rank()*length + i)
			m.step()
		}
		return flatten(m.w.Value())
	}
	c := resumeAfter(t, 1, ranks(2, program), ranks(1, program))
	checkClose(t, c.must(t), []float64{1.5, 1, 1.5, 1}, 0)
	if !said(c, "epoch 1 starts again") {
		t.Errorf("the job said %q", c.Said())
	}
}

// resumeAfter runs first for the given number of steps, and returns next, set up to resume from there.
func resumeAfter(t *testing.T, steps int, first, next *cluster) *cluster {
	t.Helper()
	first.Guards.MaxSteps, first.Saves = steps, control.Checkpointing{Dir: t.TempDir(), Resume: true}
	if _, err := first.run(); len(first.reports) != steps {
		t.Fatalf("the first run ended after %d steps with %v", len(first.reports), err)
	}
	next.Saves = first.Saves
	return next
}

func TestShrinkAfterKillRepeatsTheStep(t *testing.T) {
	for victim := range 3 {
		c := ranks(3, nil)
		c.program = func(job *Job, process int) []float64 {
			m := newCounter(job, 7)
			for i, b := range job.Batches(7, 1, 1) {
				if b.Step == 1 && job.Size() == 3 && job.Rank() == victim {
					c.kill(process, false)
					runtime.Goexit()
				}
				m.backward(i)
				m.step()
			}
			return flatten(m.w.Value())
		}
		checkClose(t, c.must(t), []float64{1. / 3, 1. / 3, 1. / 3, 0.5, 0.5, 0.5, 0.5}, 0)
	}
}

func TestLibraryLoopEqualsBatches(t *testing.T) {
	for _, n := range []int{1, 3} {
		got := ranks(n, func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			s := job.Solver(adam(), m.learnables)
			for i := job.Rank(); i < epochs*samples/batch; i += job.Size() {
				m.backward(i*batch%samples, sample)
				m.step(s)
			}
			return m.weights()
		}).must(t)
		checkClose(t, got, ranks(n, usualAdam).must(t), 0)
	}
}

// dividedBatch keeps the global batch at 12 samples.
func dividedBatch(job *Job, rate float64) []float64 {
	m := newRegression(G.Float64, 12/job.Size(), 1, nil)
	s := job.Solver(G.NewAdamSolver(G.WithLearnRate(rate)), m.learnables)
	for _, b := range job.Batches(72, m.rows, 20) {
		m.backward(b.Start, sample)
		m.step(s)
	}
	return m.weights()
}

func TestValuesDerivedFromSizeSurviveResize(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 { return dividedBatch(job, 0.01*float64(job.Size())) })
	grow := once(func() { c.Resize(3) })
	c.Heard = func(_ *seattest.Job, r control.Report) { grow(r.Step == 2) }
	if c.must(t); !said(c, "global batch changes from 12 to 18") || said(c, "warning") {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestDividedBatchResumesOnOtherRanks(t *testing.T) {
	program := func(job *Job, _ int) []float64 { return dividedBatch(job, 0.01) }
	checkClose(t, resumeAfter(t, 8, ranks(2, program), ranks(3, program)).must(t), ranks(1, program).must(t), 1e-9)
}

func TestLearnablesAreMatchedByName(t *testing.T) {
	program := func(reversed func(rank, step int) bool) func(*Job, int) []float64 {
		return func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, nil)
			learnables := func(step int) []G.ValueGrad {
				if reversed(job.Rank(), step) {
					return []G.ValueGrad{m.learnables[1], m.learnables[0]}
				}
				return G.NodesToValueGrads(m.learnables)
			}
			s := job.Solver(adam(), learnables(0))
			for _, b := range job.Batches(samples, batch, epochs) {
				m.backward(b.Start, sample)
				_ = s.Step(learnables(b.Step))
			}
			return m.weights()
		}
	}
	alternating, reversed := program(func(rank, step int) bool { return (rank+step)%2 == 0 }), program(func(int, int) bool { return true })
	checkClose(t, ranks(3, alternating).must(t), ranks(3, usualAdam).must(t), 0)
	checkClose(t, resumeAfter(t, 3, ranks(1, reversed), ranks(1, usualAdam)).must(t), ranks(1, usualAdam).must(t), 0)
}

func TestResumeAfterBreak(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Resume: true}
	for _, run := range []struct{ last, steps int }{{4, 5}, {4, 0}, {7, 3}} {
		c := ranks(2, func(job *Job, _ int) []float64 {
			m := newCounter(job, 4)
			for i, b := range job.Batches(4, 1, 100) {
				m.backward(i)
				if m.step(); b.Step == run.last {
					break
				}
			}
			return nil
		})
		c.Saves = saves
		if c.must(t); len(c.reports) != run.steps {
			t.Errorf("with a break in step %d, the job trained %d steps, want %d", run.last, len(c.reports), run.steps)
		}
	}
}

func TestLoopWithoutSolverIsNotAnEpoch(t *testing.T) {
	var evaluated atomic.Int64
	c := ranks(2, func(job *Job, _ int) []float64 {
		m := newCounter(job, 4)
		for epoch := range int64(10) {
			for i := range job.Batches(4, 1, 1) {
				m.backward(i)
				m.step()
			}
			for range job.Batches(2, 1, 1) {
				evaluated.Store(epoch + 1)
			}
		}
		return nil
	})
	c.Guards.StopAfter = 3
	if _, err := c.run(); evaluated.Load() != 3 || len(c.reports) != 9 {
		t.Errorf("%d evaluations and %d steps (%v), want 3 and 9", evaluated.Load(), len(c.reports), err)
	}
}

func TestValidationCoversEachBatchOnce(t *testing.T) {
	for _, n := range []int{1, 2, 4} {
		got := ranks(n, func(job *Job, _ int) []float64 {
			m := newCounter(job, 3)
			sum, count := 0.0, 0.0
			for range job.Batches(n, 1, 1) {
				for k, b := range job.Validation(7, 2) {
					m.backward(k)
					sum, count = sum+math.Exp2(float64(b.Start)), count+1
				}
				m.backward(0)
				m.step()
				break
			}
			return append(flatten(m.w.Value()), job.Mean("score", sum/count, count))
		}).must(t)
		checkClose(t, got, []float64{1, 0, 0, (1 + 4 + 16) / 3}, 0)
	}
}

func TestBroadcastReplacesTheWholeValue(t *testing.T) {
	type settings struct {
		Words map[string]int
		Stop  bool
	}
	ranks(3, func(job *Job, _ int) []float64 {
		rank := job.Rank()
		value := settings{map[string]int{fmt.Sprint(rank): 1}, rank > 0}
		var pointer *float64
		if rank == 0 {
			pointer = new(math.Inf(1))
		}
		job.Broadcast(&value)
		job.Broadcast(&pointer)
		if value.Stop || !maps.Equal(value.Words, map[string]int{"0": 1}) || !math.IsInf(*pointer, 1) {
			t.Errorf("rank %d got %v and %v", rank, value, *pointer)
		}
		return nil
	}).must(t)
}

func TestReplacementOfRank0ReportsMetrics(t *testing.T) {
	c := ranks(2, nil)
	c.program = func(job *Job, process int) []float64 {
		return usual(job, G.Float64, adam(), func(_ *regression, b Batch) {
			if b.Step == 2 && job.Rank() == 0 && process < 2 {
				die(c, process)
			}
			job.Report("process", float64(process))
		})
	}
	c.must(t)
	if got := (*c.reports[len(c.reports)-1].Values)["process"]; got != 2 {
		t.Errorf("the last value is from process %v, want 2", got)
	}
}

func TestShuffleAfterEpochIsReported(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 {
		m := newCounter(job, 4)
		for i, b := range job.Batches(4, 1, 3) {
			m.backward((i + b.Epoch*job.Rank()) % 4)
			m.step()
		}
		return nil
	})
	if c.must(t); !said(c, "batches differ after the first epoch") {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestIgnoredBatchIsReportedWithDropout(t *testing.T) {
	for _, stride := range []int{0, batch} {
		c := ranks(2, func(job *Job, _ int) []float64 {
			m := newRegression(G.Float64, batch, 1, func(_ *regression, h *G.Node) *G.Node { return G.Must(G.Dropout(h, 0.5)) })
			s := job.Solver(adam(), m.learnables)
			for i := range job.Batches(samples, batch, 1) {
				m.backward(i*stride, sample)
				m.step(s)
			}
			return nil
		})
		if c.must(t); said(c, "same inputs") != (stride == 0) {
			t.Errorf("stride %d: the job said %q", stride, c.Said())
		}
	}
}

func TestReplacementWithOtherDataIsRefused(t *testing.T) {
	c := ranks(2, nil)
	kill := once(func() { c.Kill(1) })
	c.Heard = func(_ *seattest.Job, r control.Report) { kill(r.Step == 5) }
	c.program = func(job *Job, process int) []float64 {
		return reading(job, func(i int) ([]float64, float64) { return sample(i + process/2) })
	}
	if _, err := c.run(); err == nil || !strings.Contains(err.Error(), "differs between ranks 0 and 1") {
		t.Errorf("got the error %v", err)
	}
}

func TestUnguardedReplayOnRank0IsReported(t *testing.T) {
	for _, guarded := range []bool{false, true} {
		program := func(job *Job, _ int) []float64 {
			return perEpoch(job, 2, func(int, *Batch) { _ = job.Rank() == 0 && guarded && job.Replaying() })
		}
		c := resumeAfter(t, 4, ranks(2, program), ranks(2, program))
		if c.must(t); said(c, "guard it with !job.Replaying()") == guarded {
			t.Errorf("guarded %v: the job said %q", guarded, c.Said())
		}
	}
}

func TestResumeRefusesWhatItCannotReplay(t *testing.T) {
	library := func(job *Job, _ int) []float64 { return libraryFit(job, func() {}, nil) }
	newCall := func(job *Job, _ int) []float64 { return append([]float64{job.Mean("new", 1, 1)}, library(job, 0)...) }
	for want, next := range map[string]*cluster{"resume with -np 3": ranks(1, library), `job.Mean for "new", but the job did not`: ranks(3, newCall)} {
		if _, err := resumeAfter(t, 4, ranks(3, library), next).run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

func TestDifferentFinalWeightsFailTheJob(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 {
		m := newCounter(job, 2)
		for i := range job.Batches(2, 1, 1) {
			m.backward(i)
			m.solver.Set(G.WithLearnRate(float64(1 + job.Rank())))
			m.step()
		}
		return nil
	})
	c.Guards.VerifyEvery = 100
	if _, err := c.run(); err == nil || !strings.Contains(err.Error(), "ended with different weights") {
		t.Errorf("got the error %v", err)
	}
}

func TestStopAfterWarnsWithoutEpochs(t *testing.T) {
	library := func(job *Job, _ int) []float64 { return libraryFit(job, func() {}, nil) }
	for want, c := range []*cluster{ranks(3, usualAdam), ranks(3, library)} {
		c.Guards.StopAfter = 100
		if c.must(t); strings.Count(fmt.Sprint(c.Said()), "--stop-after has no effect") != want {
			t.Errorf("the job said %q, want %d warnings", c.Said(), want)
		}
	}
}

func TestLibraryLoopAdvice(t *testing.T) {
	fit := func(steps ...int) *cluster {
		return ranks(2, func(job *Job, _ int) []float64 {
			m := newCounter(job, 2)
			for range steps[job.Rank()] {
				m.backward(job.Rank())
				m.step()
			}
			return nil
		})
	}
	shorter := resumeAfter(t, 4, fit(5, 5), fit(1, 1))
	for want, c := range map[string]*cluster{"reached step 4, but this program exits 3 calls": shorter, "the same number of batches": fit(2, 3)} {
		if _, err := c.run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	if !said(shorter, "repeat the program's batches up to step 4") {
		t.Errorf("the job said %q", shorter.Said())
	}
}
