package worker

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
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

func TestShortMemoryIsSaidWithWhatWouldFit(t *testing.T) {
	for _, c := range []struct {
		split   int
		sampler *Sampler
		gib     int64
		want    string
	}{
		{1, nil, 9, ""},
		{1, nil, 6, "a rank needs 2.1 GiB (parameters 1.0 GiB, gradients 1.0 GiB, optimizer 0 KiB, activations 64 MiB), and this host has 1.5 GiB for each: Split: 4 would need 600 MiB"},
		{2, nil, 6, ""},
		{1, &Sampler{Batch: 512}, 20, "Accumulate: 8 would need 4.0 GiB"},
		{1, nil, 1, "no division of 4 ranks fits, and the smallest (Split: 4) needs"},
	} {
		st := &State{Model: sketched{}, Optimizer: struct{ Optimizer }{}, Split: c.split}
		err := rankCounts{4, 4}.check(st, c.sampler, c.gib<<30)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Split %d in %d GiB: got %v, want %q", c.split, c.gib, err, c.want)
		}
	}
}

// tabled is like sketched, with a row-sharded table of 8 GiB.
type tabled struct{ HasEmbeddingTables }

func (tabled) Describe(r sizing.Request, d *sizing.Description) error {
	return sketched{}.Describe(r, d)
}
func (tabled) DividedTables() []Table { return []Table{{Rows: 1 << 24, Width: 128}} }

func TestShortMemoryIsSaidOfWhatPlansLeaveOut(t *testing.T) {
	for want, c := range map[string]struct {
		st  State
		gib int64 // minimum memory for a host with 4 of the 16 ranks
	}{
		"ShardParameters": {State{Model: sketched{}, ShardParameters: true}, 4},
		"ShareState":      {State{Model: sketched{}, ShareState: true}, 5},
		dividedTables:     {State{Model: tabled{}}, 12},
	} {
		c.st.Optimizer = struct{ Optimizer }{}
		if err := (rankCounts{16, 4}).check(&c.st, nil, c.gib<<30); err != nil {
			t.Errorf("%s in %d GiB: %v", want, c.gib, err)
		}
		if err := (rankCounts{16, 4}).check(&c.st, nil, c.gib<<30-1); err == nil || !strings.Contains(err.Error(), "with "+want+" the ranks of this host need at least") {
			t.Errorf("%s in less than %d GiB: %v", want, c.gib, err)
		}
	}
}
