package model_test

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// The feature matrix has no fused QKV projection, no matrix that Split replicates, and fewer iterations.
func TestMuonWithSplitMatchesOneRank(t *testing.T) {
	net := poet()
	net.Layer = slices.Insert(net.Layer.(nn.Sequential), 2, nn.Layer(nn.GRU{Hidden: 6}))
	job := func(ranks int) *troupe {
		return &troupe{ranks: ranks, steps: 4, net: net, state: func(st *worker.State) {
			st.Optimizer, st.Split = &optimizer.Muon{AdamW: optimizer.AdamW{Epsilon: 1e-2}}, ranks
			st.Rate = worker.Constant(0.002)
		}}
	}
	alone := job(1)
	if err := alone.run(); err != nil {
		t.Fatal(err)
	}
	job(2).follows(t, alone)
}

func TestMuonSameBitsForAnyThreads(t *testing.T) {
	net := poet()
	wide := nn.Linear{Out: 96, Init: nn.GlorotUniform}
	net.Layer = nn.Sequential{nn.Embedding{Vocabulary: 7, Width: 64}, wide, wide, wide, nn.Linear{Out: 7}}
	train := func(threads int) map[string]float64 {
		p := &troupe{ranks: 1, steps: 2, net: net, state: func(st *worker.State) {
			st.Optimizer = &optimizer.Muon{}
			st.Rate = func(int, int) float64 {
				parallel.SetThreads(threads) // after the rank has chosen its own number
				return 0.01
			}
		}}
		if err := p.run(); err != nil {
			t.Fatal(err)
		}
		return p.numbers
	}
	defer parallel.SetThreads(parallel.Threads())
	if got, want := train(3), train(1); !maps.Equal(got, want) {
		t.Errorf("three threads give %v, and one gives %v", got, want)
	}
}

// watchedMuon calls ready when a shard has its update directions, and update before it applies them.
type watchedMuon struct {
	*optimizer.Muon
	ready, update func()
}

func (o watchedMuon) Another() worker.Optimizer {
	return watchedMuon{o.Muon.Another().(*optimizer.Muon), o.ready, o.update}
}

func (o watchedMuon) Matrices() tensor.MatrixOptimizer {
	return watchedMatrices{o.Muon.Matrices(), o.ready}
}

func (o watchedMuon) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	o.update()
	return o.Muon.StepScaled(rate, factor, params, grads)
}

type watchedMatrices struct {
	tensor.MatrixOptimizer
	ready func()
}

func (o watchedMatrices) Ready() {
	o.ready()
	o.MatrixOptimizer.Ready()
}

// A rank that lacks its directions could not roll forward after a failure.
func TestMuonUpdatesOnlyWhenAllRanksHaveDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delayed, updated atomic.Bool
		ready := func() {
			if delayed.Swap(true) {
				return
			}
			<-time.After(time.Millisecond) // simulated time, which passes once no other rank can continue
			if updated.Load() {
				t.Error("a rank applied the step while another one was waiting for its directions")
			}
		}
		p := &troupe{ranks: 2, steps: 1, net: poet(), state: func(st *worker.State) {
			st.Optimizer, st.Split = watchedMuon{&optimizer.Muon{}, ready, func() { updated.Store(true) }}, 2
		}}
		if err := p.run(); err != nil || !delayed.Load() || !updated.Load() {
			t.Errorf("the job ended with %v; delayed: %v, updated: %v", err, delayed.Load(), updated.Load())
		}
	})
}

// A wrapped Muon that prunes nothing must select and update the same matrices.
func TestMuonInPruned(t *testing.T) {
	job := func(ranks int, wrap func(worker.Optimizer) worker.Optimizer) *troupe {
		return &troupe{ranks: ranks, steps: 2, net: poet(), state: func(st *worker.State) {
			st.Optimizer = wrap(&optimizer.Muon{Steps: 2, AdamW: optimizer.AdamW{Epsilon: 1e-2}})
		}}
	}
	alone := job(1, func(o worker.Optimizer) worker.Optimizer { return o })
	if err := alone.run(); err != nil {
		t.Fatal(err)
	}
	job(2, func(o worker.Optimizer) worker.Optimizer { return &optimizer.Pruned{Optimizer: o} }).follows(t, alone)
}

func TestMuonWarnsWithoutHiddenMatrices(t *testing.T) {
	net := poet()
	net.Layer = nn.Sequential{nn.Embedding{Vocabulary: 7, Width: 6}, nn.Linear{Out: 7}}
	p := &troupe{ranks: 1, steps: 1, net: net, state: func(st *worker.State) { st.Optimizer = &optimizer.Muon{} }}
	if err := p.run(); err != nil || !strings.Contains(p.said, "warning: Muon has found no hidden matrix") {
		t.Errorf("the job ended with %v and printed %q, want a warning", err, p.said)
	}
}
