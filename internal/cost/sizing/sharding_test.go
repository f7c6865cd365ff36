package sizing

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/topology"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// shardable returns the model of even with support for every sharding. It has 1 GiB of weights and no activations.
// change, if not nil, is applied to each layer.
func shardable(own Division, change func(*Layer)) *Description {
	own.Split, own.Stages = max(own.Split, 1), max(own.Stages, 1)
	d := even(64, own)
	d.ShardableModel, d.Shareable = true, true
	for _, v := range d.Variants {
		for i := range v.Samples[0].Layers {
			l := &v.Samples[0].Layers[i]
			l.In, l.Kept = 0, 0
			if change != nil {
				change(l)
			}
		}
	}
	return d
}

func TestShardedMemory(t *testing.T) {
	const window = 5 * usualBucketBytes
	fsdp := Division{ShardParameters: true}
	for name, c := range map[string]struct {
		own   Division
		ranks int // on hosts of up to 4
		layer func(*Layer)
		model func(*Description)
		want  Memory
	}{
		"ShardOptimizer on 2 ranks saves nothing": {
			own: Division{ShardOptimizer: true}, ranks: 2,
			want: Memory{Parameters: gib, Gradients: gib, Optimizer: 2 * gib},
		},
		"ShardOptimizer on 3 ranks keeps whole copies of the weights": {
			own: Division{ShardOptimizer: true}, ranks: 3, model: func(d *Description) { d.Moments, d.Copies = 3, 2 },
			want: Memory{Parameters: 3 * gib, Gradients: gib, Optimizer: 2 * gib},
		},
		"ShardOptimizer counts replicas, not ranks": {
			own: Division{Split: 2, ShardOptimizer: true}, ranks: 8,
			want: Memory{Parameters: gib / 2, Gradients: gib / 2, Optimizer: gib / 2},
		},
		"ShardOptimizer does not split a tensor": {
			own: Division{ShardOptimizer: true}, ranks: 64, layer: func(l *Layer) { l.Largest = l.Params },
			want: Memory{Parameters: gib, Gradients: gib, Optimizer: 2 * gib / testLayers},
		},
		"ShardParameters shards the copies, and peaks at startup": {
			own: Division{ShardParameters: true, Accumulate: 2}, ranks: 8, model: func(d *Description) { d.Copies = 2 },
			want: Memory{Parameters: 3 * gib / 4, Gradients: gib / 4, Optimizer: gib / 2, Buffers: window, Startup: 3*gib/4 - window},
		},
		"ShardParameters with Split and Stages": {
			own: Division{Split: 2, Stages: 2, ShardParameters: true}, ranks: 16, model: func(d *Description) { d.BucketBytes = mib },
			want: Memory{Parameters: gib / 8, Gradients: gib / 8, Optimizer: gib / 4, Buffers: 5 * mib, Startup: gib/8 - 5*mib},
		},
		"ShardParameters shards only the moments of replicated parameters": {
			own: Division{Split: 2, ShardParameters: true}, ranks: 8, layer: func(l *Layer) { l.Replicated = l.Params },
			want: Memory{Parameters: gib / 2, Gradients: gib / 2, Optimizer: gib / 2},
		},
		"a tied parameter is whole on both stages": {
			own: Division{Stages: 2, ShardParameters: true}, ranks: 8,
			model: func(d *Description) { d.Variants[0].Ties = []Tie{{Params: testParams, Layers: []int{0, 1, 15}}} },
			want:  Memory{Parameters: 320 * mib, Gradients: 384 * mib, Optimizer: 576 * mib, Buffers: window, Startup: 128*mib - window},
		},
		"sparse tables are not sharded": {
			own: fsdp, ranks: 8, layer: func(l *Layer) { l.Sparse = l.Params },
			want: Memory{Parameters: gib, Optimizer: 2 * gib},
		},
		"ShareState divides by the ranks of a host": {
			own: Division{ShareState: true}, ranks: 8, model: func(d *Description) { d.Copies = 1 },
			want: Memory{Parameters: gib / 2, Gradients: gib, Optimizer: gib / 2},
		},
		"a table on 2 ranks has one copy": {
			ranks: 2, model: func(d *Description) { d.Tables = gib },
			want: Memory{Parameters: 3 * gib, Gradients: gib, Optimizer: 6 * gib},
		},
		"a table with SecondCopy has two": {
			ranks: 2, model: func(d *Description) { d.Tables, d.SecondCopy = gib, true },
			want: Memory{Parameters: 5 * gib, Gradients: gib, Optimizer: 10 * gib},
		},
		"a table is sharded over all ranks": {
			own: Division{Split: 4}, ranks: 8, model: func(d *Description) { d.Tables, d.Copies = gib, 1 },
			layer: func(l *Layer) { l.Lookups = 1 << 10 }, // 2 MiB for 32 rows
			want:  Memory{Parameters: 5 * gib / 2, Gradients: gib / 4, Optimizer: 5 * gib / 2, Buffers: 6 * mib},
		},
		"Wire needs a copy of the gradients": {
			ranks: 2, model: func(d *Description) { d.WireBytes = 2 },
			want: Memory{Parameters: gib, Gradients: gib, Optimizer: 2 * gib, Buffers: gib / 2},
		},
	} {
		d, onHost, want := shardable(c.own, c.layer), min(c.ranks, 4), c.want
		if c.model != nil {
			c.model(d)
		}
		want.Total = runtimeBytes + want.Parameters + want.Gradients + want.Optimizer + want.Buffers + want.Startup
		got, host, _ := Needs(d, Cluster{Hosts: slices.Repeat([]Host{{onHost, onHost, 1 << 40}}, c.ranks/onHost)})
		if got != want || host < 1 || host > int64(onHost)*got.Total {
			t.Errorf("%s: a rank needs %v and a host at least %d bytes, want %v", name, got, host, want)
		}
	}
}

func TestShardedStepTime(t *testing.T) {
	// Four hosts with one rank each. Computing takes no time, so it hides nothing, and an update takes 1 ns.
	const ring, update = 2 * 3 / 4.0 * gib / 0.112e6, gib / 4 / 1e6 // ms
	const rows = 3 / 4.0 * 16 * testLayers * mib / 0.112e6          // a rank looks up 1 MiB per layer and sample
	for name, c := range map[string]struct {
		own          Division
		wire, tables float64
		want         Step
	}{
		"replicas":                  {want: Step{Gradients: ring, Update: update}},
		"Wire":                      {wire: 2, want: Step{Gradients: ring / 2, Update: update}},
		"ShardOptimizer":            {own: Division{ShardOptimizer: true}, want: Step{Gradients: ring, Update: update/2 + ring/2}},
		"ShardOptimizer with Wire":  {own: Division{ShardOptimizer: true}, wire: 2, want: Step{Gradients: ring / 2, Update: update/2 + ring/2}},
		"ShardParameters":           {own: Division{ShardParameters: true}, want: Step{Gradients: ring, Gather: ring, Update: update / 2}},
		"ShardParameters with Wire": {own: Division{ShardParameters: true}, wire: 2, want: Step{Gradients: ring / 2, Gather: ring, Update: update / 2}},
		"ShardParameters with Accumulate": {
			own: Division{ShardParameters: true, Accumulate: 4}, want: Step{Gradients: 4 * ring, Gather: 4 * ring, Update: update / 2},
		},
		"a table with Wire": {tables: gib, wire: 2, want: Step{Gradients: ring / 2, Update: 1.5 * update, Tables: 3 * rows}},
		"a table":           {tables: gib, want: Step{Gradients: ring, Update: 1.5 * update, Tables: 3 * rows}},
	} {
		d := shardable(c.own, func(l *Layer) { *l = Layer{Params: l.Params, Lookups: mib / 4} })
		d.UpdateNS, d.WireBytes, d.Tables = 1, c.wire, c.tables
		got, want := decide(t, d, 4, Host{1, 1, 1 << 40}, topology.Gigabit()).Program.Step, c.want
		want.Total = want.Gradients + want.Update + want.Gather + want.Tables
		for _, column := range columns {
			if !approx.Equal(column.of(got), column.of(want), 0.1*column.of(want)+0.01) {
				t.Errorf("%s: %s is %v ms, want %v", name, column.name, column.of(got), column.of(want))
			}
		}
	}
	d := shardable(Division{ShareState: true}, nil)
	d.UpdateNS = 1
	if got := decide(t, d, 2, Host{4, 4, 1 << 40}, topology.Gigabit()).Program.Step.Update; !approx.Equal(got, update/4, 0.01) {
		t.Errorf("ShareState: the update takes %v ms, want %v", got, update/4)
	}
}

func TestOnlySupportedLayoutsAreOffered(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Description)
		want   string
	}{
		"everything":                 {func(*Description) {}, "Split Stages ShardOptimizer ShardParameters ShareState"},
		"an unshardable optimizer":   {func(d *Description) { d.Divisible = false }, "ShareState"},
		"a norm-based optimizer":     {func(d *Description) { d.NormBased = true }, "Stages ShardOptimizer ShardParameters ShareState"},
		"a model without interfaces": {func(d *Description) { d.ShardableModel, d.Shareable = false, false }, "Split Stages ShardOptimizer"},
		"a row-sharded table":        {func(d *Description) { d.Tables = 1 }, "Split Stages ShardOptimizer ShardParameters"},
	} {
		d := shardable(Division{}, nil)
		c.change(d)
		var offered string
		for _, o := range decide(t, d, 1, Host{8, 8, 1 << 40}, topology.Links{}).Options {
			offered += o.Fields()
			if o.ShareState && o.ranks() > 1 {
				t.Errorf("%s: offered %s", name, o.Fields())
			}
		}
		for _, field := range []string{"Split", "Stages", "ShardOptimizer", "ShardParameters", "ShareState"} {
			if got, want := strings.Contains(offered, field), strings.Contains(c.want, field); got != want {
				t.Errorf("%s: %s is offered: %v, want %v", name, field, got, want)
			}
		}
	}
}

func TestShardingIsListedWhereItMatters(t *testing.T) {
	for _, c := range []struct {
		hosts     int
		room      float64 // GiB per rank
		want, not string
	}{
		{1, 8, "Recommended: plain replicas", "Shar"},
		{1, 3, "Recommended: worker.State{ShardOptimizer: true}", "ShardParameters"},
		{1, 2, "must not write to the parameters", "ShardOptimizer: true"},
		{1, 1.2, "Recommended: worker.State{Split: 4}", "ShareState"},
		{8, 1.2, "Recommended: worker.State{ShardParameters: true}", "ShareState"},
	} {
		p := decide(t, shardable(Division{}, nil), c.hosts, Host{8, 8, int64(8 * c.room * gib)}, topology.Links{})
		var text strings.Builder
		if err := p.Write(&text); err != nil || !strings.Contains(text.String(), c.want) || strings.Contains(text.String(), c.not) || len(p.shown()) > 10 {
			t.Errorf("with %v GiB per rank: %v; want at most 10 rows, with %q and without %q:\n%s", c.room, err, c.want, c.not, &text)
		}
	}
}

func TestHostsOfDifferentSizes(t *testing.T) {
	// With ShareState, 4 ranks need 3 GiB together and 1 GiB each. A rank that is alone on its host needs 4 GiB.
	for memory, want := range map[int64]bool{5 * gib: true, 3 * gib: false} {
		p, err := Decide(shardable(Division{ShareState: true}, nil), Cluster{Hosts: []Host{{4, 4, 8 * gib}, {1, 1, memory}}})
		if err != nil || p.Program.Fits != want {
			t.Errorf("a second host with %d GiB: %v, %+v; want Fits %v", memory/gib, err, p.Program, want)
		}
	}
}

func TestHostMinimumOfUnevenParts(t *testing.T) {
	stages := shardable(Division{Stages: 2}, nil)
	stages.Variants[0].Starts[2] = []int{0, 1}
	shards := shardable(Division{Split: 2}, nil)
	for i := range testLayers {
		shards.Variants[1].Samples[0].Layers[i].Params = testParams * 3 / 4
	}
	for name, d := range map[string]*Description{"stages": stages, "shards": shards} {
		rank, host, _ := Needs(d, Cluster{Hosts: []Host{{2, 2, 5 * gib}}})
		if rank.Total < 3*gib || !approx.Equal(float64(host), 4*gib, 1) {
			t.Errorf("uneven %s: the largest rank needs %v and the host %d bytes, want at least 3 GiB and 4 GiB", name, rank, host)
		}
	}
}
