package model_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker"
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
