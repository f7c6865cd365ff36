package dist

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/worker"
	G "gorgonia.org/gorgonia"
)

// A faultyProgram calls fault before each call that communicates, including the start and end of a loop's body and
// its own end. It calls save where it would write its model to a file.
type faultyProgram func(job *Job, fault func(), save func([]float64)) []float64

// habits has a loop for each epoch, values derived from Size, gradient accumulation across epochs, idle ranks in
// each epoch's last step, validation on the training graph, a schedule, early stopping, and a save on rank 0. A
// second phase breaks out of both of its loops on the loss.
func habits(job *Job, fault func(), save func([]float64)) []float64 {
	size, rate, seed := 12/job.Size(), 0.1*float64(job.Size()), uint64(1+job.Rank())
	fault()
	job.Broadcast(&seed)
	m := newRegression(G.Float64, size, seed, nil)
	solver := job.Solver(G.NewAdamSolver(G.WithLearnRate(rate)), m.learnables)
	best, bad, epoch, sum, lastLosses := math.Inf(1), 0, 0, 0.0, 0.0
	bestWeights := [][]float64{make([]float64, 40)} // too large for the history
	job.Keep(&sum, bestWeights)
	for ; bad < 2; epoch++ {
		sum = 0
		fault()
		for _, b := range job.Batches(28, size, 1) {
			m.backward(0, func(i int) ([]float64, float64) { return sample(b.Shuffled()[i]) })
			fault()
			sum += job.Loss(m.loss)
			if b.Step%2 == 1 {
				fault()
				m.step(solver)
			}
			fault()
		}
		fault()
		lastLosses += job.Mean("last batch", flatten(m.loss)[0], 1)
		total, n := 0.0, 0.0
		for _, b := range job.Validation(16, size) {
			m.backward(100+b.Start, sample)
			total, n = total+flatten(m.loss)[0], n+1
		}
		fault()
		if loss := job.Mean("validation", total/n, n); loss < 0.8*best {
			best, bad = loss, 0
			copy(bestWeights[0], m.weights())
			fault()
			if job.Rank() == 0 && !job.Replaying() {
				save(m.weights())
			}
		} else {
			bad, rate = bad+1, rate/(1+sum)
			solver.Set(G.WithLearnRate(rate))
		}
	}
	last := 0
	sum = 0
tuning:
	for range 100 {
		fault()
		for _, b := range job.Batches(24, size, 1) {
			m.backward(b.Start, sample)
			fault()
			sum += job.Loss(m.loss)
			fault()
			m.step(solver)
			fault()
			if last = b.Step; sum > 2.5*best {
				break tuning
			}
		}
	}
	fault()
	for _, b := range job.Batches(24, size, 1) {
		m.backward(b.Start, sample)
		fault()
		if b.Step == last+2 { // before the update
			break
		}
		m.step(solver)
	}
	fault()
	return append(m.weights(), bestWeights[0][0], best, rate, float64(epoch), float64(last), lastLosses)
}

// unevenShards gives rank r a shard of r+1 batches.
func unevenShards(job *Job, fault func(), _ func([]float64)) []float64 {
	offset, length := 100*job.Rank(), batch*(job.Rank()+1)
	m := newRegression(G.Float64, batch, 1, nil)
	solver := job.Solver(adam(), m.learnables)
	fault()
	for _, b := range job.Shard(length, batch, 2) {
		m.backward(offset+b.Start, sample)
		fault()
		m.step(solver)
		fault()
	}
	fault()
	return append(m.weights(), job.Mean("last batch", flatten(m.loss)[0], 1))
}

// libraryFit trains in a loop that knows nothing of the job. Each rank starts with different weights.
func libraryFit(job *Job, fault func(), _ func([]float64)) []float64 {
	solver := job.Solver(adam(), nil)
	m := newRegression(G.Float64, batch, uint64(1+job.Rank()), nil)
	var means []float64
	for range 2 {
		for i := job.Rank(); i < 9; i += job.Size() {
			m.backward(i*batch, sample)
			fault()
			m.step(solver)
		}
		fault()
		means = append(means, job.Mean("weight", m.weights()[job.Rank()], 1), job.Mean("last batch", flatten(m.loss)[0], 1))
	}
	fault()
	return append(m.weights(), means...)
}

// twoPeriods updates one weight in every step, and accumulates the gradients of the other over three steps.
func twoPeriods(job *Job, fault func(), _ func([]float64)) []float64 {
	m := newRegression(G.Float64, batch, 1, nil)
	learnables := G.NodesToValueGrads(m.learnables)
	fast, slow := job.Solver(adam(), learnables[:1]), job.Solver(adam(), learnables[1:])
	var updated []float64
	for _, b := range job.Batches(8*batch, batch, 2) {
		m.backward(b.Start, sample)
		fault()
		_ = fast.Step(learnables[:1])
		if b.Step%3 == 1 {
			_ = slow.Step(learnables[1:])
		}
		updated = m.weights()
		fault()
	}
	fault()
	return updated
}

// libraryWithTwoSolvers applies each backward pass with two solvers, in a loop that knows nothing of the job.
func libraryWithTwoSolvers(job *Job, fault func(), _ func([]float64)) []float64 {
	m := newRegression(G.Float64, batch, 1, nil)
	learnables := G.NodesToValueGrads(m.learnables)
	first, second := job.Solver(adam(), learnables[:1]), job.Solver(adam(), learnables[1:])
	var losses []float64
	for i := job.Rank(); i < 9; i += job.Size() {
		m.backward(i*batch, sample)
		fault()
		_ = first.Step(learnables[:1])
		fault()
		_ = second.Step(learnables[1:])
		fault()
		losses = append(losses, job.Mean("loss", flatten(m.loss)[0], 1))
	}
	return append(m.weights(), losses...)
}

// fullBatch accumulates the gradients of an epoch, and applies them after its loop.
func fullBatch(job *Job, fault func(), save func([]float64)) []float64 {
	m := newRegression(G.Float64, batch, 1, nil)
	solver := job.Solver(adam(), m.learnables)
	for range 3 {
		var model []G.ValueGrad
		for _, b := range job.Batches(samples, batch, 1) {
			m.backward(b.Start, sample)
			model = G.NodesToValueGrads(m.learnables)
			fault()
		}
		m.scaleGradient(0.5)
		fault()
		_ = solver.Step(model)
		fault()
		if job.Rank() == 0 && !job.Replaying() {
			save(m.weights())
		}
	}
	return m.weights()
}

// twoPhases has two solvers, of which a fault may separate the calls, and continues in a library's loop.
func twoPhases(job *Job, fault func(), save func([]float64)) []float64 {
	m := newRegression(G.Float32, batch, 1, nil).compile(job)
	learnables := G.NodesToValueGrads(m.learnables)
	first, second := job.Solver(adam(), learnables[:1]), job.Solver(G.NewMomentum(), learnables[1:])
	step := func(start int) {
		m.backward(start, sample)
		_ = first.Step(learnables[:1])
		fault()
		_ = second.Step(learnables[1:])
		fault()
	}
	for _, b := range job.Batches(11*batch, batch, 1) {
		step(b.Start)
	}
	if job.Rank() == 0 && !job.Replaying() {
		save(m.weights())
	}
	for i := job.Rank(); i < 9; i += job.Size() {
		step(i * batch)
	}
	return m.weights()
}

var faultyPrograms = map[string]faultyProgram{
	"habits": habits, "uneven shards": unevenShards, "two periods": twoPeriods, "library": libraryFit, "two solvers": libraryWithTwoSolvers,
	"compiled": compiled, "full batch": fullBatch, "two phases": twoPhases,
}

// runWithFaults runs a program on 3 ranks, and resumes it if it is stopped. inject is called at each fault point of
// the first run. The result is the program's, followed by what it has saved last.
func runWithFaults(t *testing.T, name string, program faultyProgram, dir string, inject func(c *cluster, job *Job, process int)) []float64 {
	t.Helper()
	var saved atomic.Pointer[[]float64]
	saved.Store(new([]float64))
	for resumed := false; ; resumed = true {
		c := ranks(3, nil)
		c.OwnHosts = name == "compiled" // all-reduces through shared memory do not overlap
		c.Saves = control.Checkpointing{Dir: dir, Resume: dir != ""}
		c.program = func(job *Job, process int) []float64 {
			return program(job, func() {
				if !resumed {
					inject(c, job, process)
				}
			}, func(weights []float64) {
				c.mu.Lock()
				defer c.mu.Unlock()
				if c.contexts[process].Err() == nil { // a killed process runs on until its next call
					saved.Store(&weights)
				}
			})
		}
		results, err := c.run()
		if errors.Is(err, worker.ErrStopped) && !resumed {
			continue
		}
		if results = slices.CompactFunc(results, slices.Equal); err != nil || len(results) != 1 {
			t.Fatalf("the job gave the results %v and the error %v", results, err)
		}
		if said(c, "warning") {
			t.Errorf("the job said %q", c.Said())
		}
		return append(results[0], *saved.Load()...)
	}
}

func die(c *cluster, process int) {
	c.kill(process, true)
	runtime.Goexit()
}

func TestFaultAtEveryCall(t *testing.T) {
	for name, program := range faultyPrograms {
		checkFaultAtEveryCall(t, name, program)
	}
}

func checkFaultAtEveryCall(t *testing.T, name string, program faultyProgram) {
	stop := func(c *cluster, _ int) { c.Stop() }
	var calls int64
	want := runWithFaults(t, name, program, "", func(_ *cluster, job *Job, _ int) {
		if job.Rank() == 0 {
			calls++
		}
	})
	t.Logf("%s has %d fault points", name, calls)
	for _, fault := range []struct {
		name string
		rank int
		do   func(*cluster, int)
	}{{"kill rank 0", 0, die}, {"kill rank 1", 1, die}, {"stop", 2, stop}} {
		for at := range calls {
			t.Run(fmt.Sprint(name, "/", fault.name, "/", at), func(t *testing.T) {
				if int(at)%9 != 3*fault.rank {
					testsize.Long(t)
				}
				dir := ""
				if fault.name == "stop" {
					dir = t.TempDir()
				}
				var n atomic.Int64
				checkClose(t, runWithFaults(t, name, program, dir, func(c *cluster, job *Job, process int) {
					if job.Rank() == fault.rank && n.Add(1) == at+1 {
						fault.do(c, process)
					}
				}), want, 0)
			})
		}
	}
}

// Ranks are killed by others, so they are lost inside collectives, recoveries and replays too.
func TestRandomKills(t *testing.T) {
	for name, program := range faultyPrograms {
		want := runWithFaults(t, name, program, "", func(*cluster, *Job, int) {})
		for seed := range uint64(10) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				if seed > 1 {
					testsize.Long(t)
				}
				var mu sync.Mutex
				var killers sync.WaitGroup
				defer killers.Wait()
				random, kills := rand.New(rand.NewPCG(seed, 0)), 0
				checkClose(t, runWithFaults(t, name, program, "", func(c *cluster, _ *Job, _ int) {
					mu.Lock()
					defer mu.Unlock()
					if kills == 8 || random.IntN(15) > 0 {
						return
					}
					victim, delay := 1+random.IntN(2), random.IntN(100)
					if kills++; kills == 1 { // later, the oldest process must survive to hold the state
						c.Kill(0)
						return
					}
					killers.Go(func() {
						for range delay {
							runtime.Gosched()
						}
						c.Kill(victim)
					})
				}), want, 0)
			})
		}
	}
}
