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

// check returns an error with advice if this host's ranks need more memory than the host has, even by the lower bound
// of sizing.Needs. The last argument is the host's memory in bytes. The advice assumes that all hosts are like this
// one. If the sampler is nil, check assumes micro-batches of one row. It returns nil if the model cannot report its
// sizes (see describer).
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
	needs, least, known := sizing.Needs(d, c)
	if !known || least <= host {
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
	room := host / int64(here)
	return BadInput(fmt.Errorf("a rank needs %v, and this host has %v for each: %s; gorun plan compares divisions", needs, ram.Bytes(room), plan.Advice()))
}
