package worker

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/topology"
)

// rankCounts holds the number of ranks in the job and on this host.
type rankCounts struct{ ranks, here int }

// checkState rejects a state that does not fit in host memory for all local ranks, before it is allocated.
func (p *process) checkState(st *State) error {
	if st.all != nil || p.device.Kind != control.DeviceCPU && p.device.Kind != "" {
		return nil
	}
	return p.counts.check(st, nil, int64(ram.Total()))
}

// checkSteps rejects batches whose activations do not fit in host memory together with the state. It skips ranks on
// a GPU and models with a memory budget, which are checked elsewhere.
func (s *Session) checkSteps(p Sampler) error {
	if s.p.gpu != nil || s.budget.host > 0 {
		return nil
	}
	return rankCounts{s.size, s.localRanks()}.check(s.st, &p, int64(ram.Total()))
}

// check returns an error with advice if this host's ranks need more memory than the host has. The last argument is
// the host's memory in bytes. It assumes that all hosts are like this one. If the sampler is nil, it assumes
// micro-batches of one row. It returns nil if the model cannot report its sizes (see describer).
func (at rankCounts) check(st *State, p *Sampler, host int64) error {
	if _, describes := st.Model.(describer); !describes || st.Optimizer == nil || host == 0 {
		return nil
	}
	here, batches := max(at.here, 1), Sampler{Batch: 1}
	if p != nil {
		batches = *p
	}
	c := sizing.Cluster{Links: topology.TenGigabit()}
	for ranks := range slices.Chunk(make([]struct{}, min(max(at.ranks, here), sizing.MostRanks)), here) {
		c.Hosts = append(c.Hosts, sizing.Host{Ranks: len(ranks), Cores: len(ranks), Memory: host})
	}
	d, err := st.description(sizing.Request{Ranks: 1, OnHost: 1}, batches)
	if err != nil || at.ranks > sizing.MostRanks {
		return nil // training reports what is wrong with the model
	}
	if least := at.least(st, d); least > float64(host) {
		return BadInput(fmt.Errorf("with %s the ranks of this host need at least %v, and it has %v: "+
			"use more hosts with fewer ranks on each, or run gorun plan to choose Split and Stages", st.unpriced(), ram.Bytes(least), ram.Bytes(host)))
	}
	needs, room, known := sizing.Needs(d, c)
	if !known || needs.Total <= room || st.ShardParameters || st.ShareState {
		return nil
	}
	if p == nil {
		batches.Batch = c.Request().Ranks // so that replicas have work to share
	}
	if d, err = st.description(c.Request(), batches); err != nil {
		return err
	}
	plan, err := sizing.Decide(d, c)
	if err != nil {
		return err
	}
	for i := 0; p == nil && i < len(plan.Options); i++ {
		plan.Options[i].Accumulate = 0 // omit this advice, because it depends on the batch size
	}
	return BadInput(fmt.Errorf("a rank needs %v, and this host has %v for each: %s; gorun plan compares divisions", needs, ram.Bytes(room), plan.Advice()))
}

// least returns a lower bound on the bytes of memory that this host's ranks need with ShardParameters, ShareState
// or row-sharded tables, which package sizing does not model. It returns 0 if none of them is used. It excludes
// activations and buffers.
func (at rankCounts) least(st *State, d *sizing.Description) float64 {
	var params, tables float64
	for _, v := range d.Variants {
		if v.Parts == 1 && len(v.Samples) > 0 {
			for _, l := range v.Samples[0].Layers {
				params += 4 * l.Params
			}
		}
	}
	for _, t := range st.dividedTables() {
		tables += 4 * float64(t.Rows) * float64(t.Width)
	}
	here, ranks := float64(max(at.here, 1)), float64(max(at.ranks, 1))
	switch {
	case st.ShardParameters: // at startup, each rank holds the initial values of all parameters
		return here * params * max(1, min(ranks, 2)*(2+d.Moments)/ranks)
	case st.ShareState: // each rank still has its own gradients
		return params * (1 + d.Moments + here)
	case tables > 0:
		copies := rowCopies(at.ranks, st.SecondCopy)
		return here * (params*(2+d.Moments) + tables*(1+d.Moments)*float64(copies)/ranks)
	}
	return 0
}

// dividedTables returns the model's row-sharded tables.
func (st *State) dividedTables() []Table {
	if m, ok := st.Model.(HasEmbeddingTables); ok {
		return m.DividedTables()
	}
	return nil
}

// unpriced returns the name of the memory-saving feature that st uses and that package sizing does not model, or ""
// if there is none.
func (st *State) unpriced() string {
	switch {
	case st.ShardParameters:
		return "ShardParameters"
	case st.ShareState:
		return "ShareState"
	case len(st.dividedTables()) > 0:
		return dividedTables
	}
	return ""
}
