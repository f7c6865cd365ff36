package dist

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
)

// compile moves the regression to a machine that sends each gradient in its own bucket.
func (m *regression) compile(job *Job) *regression {
	job.overlap.minBytes = 1
	locked(func() { m.vm = job.Float32Machine(m.g, G.BindDualValues(m.learnables...)) })
	return m
}

func (m *regression) scaleGradient(factor float64) {
	grad, _ := m.learnables[1].Grad()
	kernels.Scale(vector(grad), factor)
}

// compiled overlaps its all-reduce, except where one rank changes a gradient or is idle. It has a batch norm, a random
// node and dropout.
func compiled(job *Job, fault func(), _ func([]float64)) []float64 {
	var norm *G.BatchNormOp
	m := newRegression(G.Float64, batch, 1, func(m *regression, h *G.Node) *G.Node {
		scale := G.NodeFromAny(m.g, randomDense(m.dt, 7, 1, 4), G.WithName("scale"))
		m.learnables = append(m.learnables, scale)
		var err error
		h, _, _, norm, err = G.BatchNorm(h, scale, scale, 0.1, 1e-5)
		return G.Must(G.Dropout(G.Must(G.Add(G.Must(h, err), G.GaussianRandomNode(m.g, m.dt, 0, 0.1, batch, 4))), 0.25))
	}).compile(job)
	solver := job.Solver(adam(), m.learnables)
	for _, b := range job.Batches(23*batch, batch, 1) {
		fault()
		m.backward(b.Start, sample)
		fault()
		job.Loss(m.loss)
		if b.Start == 13*batch {
			m.scaleGradient(0.5)
		}
		fault()
		m.step(solver)
		fault()
	}
	mean, variance := norm.Stats()
	return append(m.weights(), flatten(mean, variance)...)
}

func TestOverlapMatchesTape(t *testing.T) {
	const steps = 20
	for name, c := range map[string]struct {
		before, between func(job *Job, m *regression, b Batch)
		hits            int
	}{
		// The first step shows the order of the gradients, and the second follows the data check.
		"plain": {hits: steps - 2},
		"one rank clips once": {hits: steps - 4, between: func(job *Job, m *regression, b Batch) {
			if job.Rank() == 2 && b.Step == 7 {
				m.scaleGradient(0.1)
			}
		}},
		"all ranks clip": {between: func(_ *Job, m *regression, _ Batch) { m.scaleGradient(0.1) }},
		"one rank runs twice": {hits: steps - 4, before: func(job *Job, m *regression, b Batch) {
			if job.Rank() == 0 && b.Step == 7 {
				m.backward(500, sample)
			}
		}},
		"a collective call comes first": {before: func(job *Job, _ *regression, _ Batch) { job.Mean("x", 1.0, 1) }},
		"validation comes first": {hits: steps - 2, before: func(job *Job, m *regression, _ Batch) {
			for _, b := range job.Validation(2*batch, batch) {
				m.backward(b.Start, sample)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			train := func(compile bool) []float64 {
				cluster := ranks(3, func(job *Job, _ int) []float64 {
					m := newRegression(G.Float32, batch, 1, nil)
					if compile {
						m.compile(job)
					}
					solver := job.Solver(G.NewMomentum(G.WithLearnRate(0.1)), m.learnables)
					for _, b := range job.Batches(3*batch*(steps+5), batch, 1) {
						if b.Step == steps {
							break
						}
						if c.before != nil {
							c.before(job, m, b)
						}
						if m.backward(b.Start, sample); c.between != nil {
							c.between(job, m, b)
						}
						m.step(solver)
					}
					if compile && job.overlap.hits != c.hits {
						t.Errorf("%d steps have overlapped, want %d", job.overlap.hits, c.hits)
					}
					return m.weights()
				})
				cluster.OwnHosts = true
				return cluster.must(t)
			}
			checkClose(t, train(true), train(false), 1e-5)
		})
	}
}

func TestMachineKeepsFloat64(t *testing.T) {
	c := ranks(2, func(job *Job, _ int) []float64 {
		m := newRegression(G.Float64, batch, 1, nil)
		locked(func() { m.vm = job.Machine(m.g, G.BindDualValues(m.learnables...)) })
		solver := job.Solver(adam(), m.learnables)
		for _, b := range job.Batches(samples, batch, epochs) {
			m.backward(b.Start, sample)
			m.step(solver)
		}
		return m.weights()
	})
	checkClose(t, c.must(t), ranks(2, usualAdam).must(t), 0)
	if strings.Count(fmt.Sprint(c.Said()), "use job.Float32Machine") != 1 {
		t.Errorf("the job said %q", c.Said())
	}
}

func TestBucketLayout(t *testing.T) {
	var params []parameter
	for i, data := range []kernels.Vector{
		kernels.Of(make([]float32, 2)), kernels.Of(make([]float64, 1)), kernels.Of(make([]float32, 3)), kernels.Of(make([]float32, 50)),
	} {
		v := &variable{readyAt: -i + 9}
		v.Data = data
		params = append(params, parameter{variable: v, grad: data})
	}
	b := newBucketLayout(params, 32)
	want := []span{{kernels.Float64, 0, 8}, {kernels.Float32, 8, 28}, {kernels.Float32, 28, 228}}
	if !slices.Equal(b.buckets, want) || !slices.Equal(b.completionOrder(), []int{2, 0, 1}) {
		t.Errorf("got the buckets %v in the order %v", b.buckets, b.completionOrder())
	}
	if newBucketLayout(append(params, params[3]), 32) != nil {
		t.Error("a parameter that is listed twice has a layout")
	}
}

func TestStepRecyclesMachine(t *testing.T) {
	ranks(1, func(job *Job, _ int) []float64 {
		var hidden *G.Node
		m := newRegression(G.Float32, batch, 1, func(_ *regression, h *G.Node) *G.Node {
			hidden = h
			return h
		}).compile(job)
		solver, tensors := job.Solver(adam(), m.learnables), map[G.Value]bool{}
		for _, b := range job.Batches(samples, batch, 1) {
			m.backward(b.Start, sample)
			tensors[hidden.Value()] = true
			m.step(solver)
		}
		if len(tensors) != 1 {
			t.Errorf("the steps have used %d tensors for one node, want 1", len(tensors))
		}
		return nil
	}).must(t)
}
