package worker

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/segment"
)

// sketched is a model with 1 GiB of parameters and 64 MiB of activations per row. It implements only Describe.
type sketched struct{ Model }

func (sketched) Describe(r sizing.Request, d *sizing.Description) error {
	for _, parts := range r.Splits(d.Own.Split) {
		n := float64(parts)
		layers := []sizing.Layer{{Params: (1 << 28) / n, Kept: (1 << 24) / n, Forward: 1e9 / n}}
		d.Variants = append(d.Variants, sizing.Variant{Parts: parts, Starts: map[int][]int{1: {0}}, Samples: []sizing.Sample{{Rows: 1, Layers: layers}}})
	}
	return nil
}

// stateless is an optimizer without moments that supports every kind of sharding. It implements only what planning
// calls.
type stateless struct {
	DeviceOptimizer
	Relocatable
}

func (stateless) Init([]Tensor) ([]Tensor, error) { return nil, nil }
func (stateless) Another() Optimizer              { return stateless{} }

func TestShortMemoryIsSaidWithWhatWouldFit(t *testing.T) {
	for _, c := range []struct {
		split   int
		sampler *Sampler
		gib     int64
		want    string
	}{
		{1, nil, 9, ""},
		{1, nil, 6, "a rank needs 2.1 GiB (parameters 1.0 GiB, gradients 1.0 GiB, optimizer 0 B, activations 64 MiB, runtime 24 MiB), and this host has 1.5 GiB for each: Split: 4 would need 600 MiB"},
		{2, nil, 6, ""},
		{1, &Sampler{Batch: 512}, 20, "Accumulate: 8 would need 4.0 GiB"},
		{1, nil, 1, "no division of 4 ranks fits, and the smallest (Split: 4) needs"},
	} {
		st := &State{Model: sketched{}, Optimizer: stateless{}, Split: c.split}
		err := rankCounts{4, 4}.check(st, c.sampler, false, c.gib<<30)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Split %d in %d GiB: got %v, want %q", c.split, c.gib, err, c.want)
		}
	}
}

func TestHostMemoryForGPUsExcludesActivations(t *testing.T) {
	st := &State{Model: sketched{}, Optimizer: stateless{}, Split: 2}
	const state = 4 << 30 // the weights and gradients of two replicas
	if err := (rankCounts{4, 4}).check(st, nil, true, state); err != nil {
		t.Error(err)
	}
	if err := (rankCounts{4, 4}).check(st, nil, true, state-1); err == nil || !strings.Contains(err.Error(), "a rank needs") {
		t.Errorf("with too little memory: %v", err)
	}
}

// tabled is like sketched, with a row-sharded table of 8 GiB.
type tabled struct{ HasEmbeddingTables }

func (tabled) Describe(r sizing.Request, d *sizing.Description) error {
	return sketched{}.Describe(r, d)
}
func (tabled) DividedTables() []Table { return []Table{{Rows: 1 << 24, Width: 128}} }

// shardable is like sketched, and supports ShardParameters and ShareState.
type shardable struct {
	sketched
	Relocatable
}

func (shardable) Borrow(func(Loan) error) {}

func TestShardedStateIsCheckedAgainstItsLowerBound(t *testing.T) {
	for name, c := range map[string]struct {
		st  State
		mib int64 // minimum memory for a host with 4 of the 16 ranks
	}{
		"ShardParameters":            {State{Model: shardable{}, ShardParameters: true}, 4 << 10}, // the initial values
		"ShardParameters with Split": {State{Model: shardable{}, ShardParameters: true, Split: 2}, 2 << 10},
		"ShareState":                 {State{Model: shardable{}, ShareState: true}, 5<<10 + 256},
		"a row-sharded table":        {State{Model: tabled{}}, 12<<10 + 256},
	} {
		if c.st.ShareState && !segment.Supported {
			continue
		}
		c.st.Optimizer = stateless{}
		if err := (rankCounts{16, 4}).check(&c.st, nil, false, c.mib<<20); err != nil {
			t.Errorf("%s in %d MiB: %v", name, c.mib, err)
		}
		if err := (rankCounts{16, 4}).check(&c.st, nil, false, c.mib<<20-1); err == nil || !strings.Contains(err.Error(), "a rank needs") {
			t.Errorf("%s in less than %d MiB: %v", name, c.mib, err)
		}
	}
}

func TestDescriptionSaysWhatIsSupported(t *testing.T) {
	r, batches := sizing.Request{Ranks: 1, OnHost: 1}, Sampler{Batch: 1}
	d, err := (&State{Model: shardable{}, Optimizer: stateless{}, Wire: kernels.BFloat16}).description(r, batches)
	if err != nil || !d.Divisible || !d.ShardableModel || d.Shareable != segment.Supported || d.WireBytes != 2 {
		t.Errorf("%v, %+v; want support for all sharding, and 2 bytes per gradient", err, d)
	}
	d, err = (&State{Model: sketched{}, Optimizer: struct{ NormBasedOptimizer }{}}).description(r, batches)
	if err != nil || d.Divisible || d.ShardableModel || d.Shareable || !d.NormBased {
		t.Errorf("%v, %+v; want a norm-based optimizer and no support for sharding", err, d)
	}
}
