package sizing

import (
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/topology"
)

const (
	testLayers = 16
	testParams = 1 << 24 // of a layer: with gradients and two moments, the model is 4 GiB
)

// replicas is plain data parallelism.
var replicas = Division{Split: 1, Stages: 1, Accumulate: 1}

// even is a model of equal layers. A row takes 1 ms in each of a layer's three passes, and nothing else takes time.
func even(batch int, own Division) *Description {
	d := &Description{Batch: batch, Own: own, Moments: 2, Divisible: true}
	for _, parts := range []int{1, 2, 4} {
		n := float64(parts)
		l := Layer{Params: testParams / n, In: 1 << 10, Kept: (1 << 20) / n, Forward: 1e6 / n, Again: 1e6 / n, Input: 1e6 / n, Weights: 1e6 / n}
		v := Variant{Parts: parts, Starts: map[int][]int{}, Samples: []Sample{{1, slices.Repeat([]Layer{l}, testLayers)}}}
		for runs := 1; runs <= testLayers; runs++ {
			for run := range runs {
				v.Starts[runs] = append(v.Starts[runs], run*testLayers/runs)
			}
		}
		d.Variants = append(d.Variants, v)
	}
	return d
}

func decide(t *testing.T, d *Description, hosts int, h Host, l topology.Links) Plan {
	t.Helper()
	p, err := Decide(d, Cluster{slices.Repeat([]Host{h}, hosts), l})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestStepsTakeWhatCanBeCountedByHand(t *testing.T) {
	const row = 3 * testLayers // ms
	for _, c := range []struct {
		own             Division
		cores           int
		compute, bubble float64
	}{
		{Division{Split: 1, Stages: 1, Accumulate: 1}, 4, 64 * row / 4, 0},
		{Division{Split: 1, Stages: 1, Accumulate: 1}, 2, 64 * row / 2, 0},
		{Division{Split: 1, Stages: 1, Accumulate: 1, Recompute: true}, 4, 64 * (row + testLayers - 1) / 4.0, 0},
		{Division{Split: 4, Stages: 1, Accumulate: 1}, 4, 64 * row / 4, 0},
		{Division{Split: 1, Stages: 4, Accumulate: 8}, 4, 64 * row / 4, 3 * 8 * row / 4},
		{Division{Split: 1, Stages: 4, Accumulate: 64}, 4, 64 * row / 4, 3 * row / 4},
		{Division{Split: 1, Stages: 4, Accumulate: 8}, 1, 64 * row, 0}, // some stage can always use the core
	} {
		s := decide(t, even(64, c.own), 1, Host{4, c.cores, 1 << 40}, topology.Links{}).Program.Step
		if !approx.Equal(s.Compute, c.compute, 0.01) || !approx.Equal(s.Bubble, c.bubble, 0.01) || !approx.Equal(s.Total-c.compute, c.bubble, 0.01) {
			t.Errorf("%+v on %d cores: %+v, want %v ms of computing and %v of bubble", c.own, c.cores, s, c.compute, c.bubble)
		}
	}
}

func TestMemoryIsWhatCanBeCountedByHand(t *testing.T) {
	const gib, row = 1 << 30, 4 << 20
	for own, want := range map[Division]Memory{
		{Split: 1, Stages: 1, Accumulate: 1}:                       {Parameters: gib, Gradients: gib, Optimizer: 2 * gib, Activations: 8 * testLayers * row},
		{Split: 1, Stages: 1, Accumulate: 1, ShardOptimizer: true}: {Parameters: gib, Gradients: gib, Optimizer: gib / 2, Activations: 8 * testLayers * row},
		{Split: 1, Stages: 1, Accumulate: 1, Recompute: true}:      {Parameters: gib, Gradients: gib, Optimizer: 2 * gib, Activations: 8 * (2*row + 15*4<<10)},
		{Split: 4, Stages: 1, Accumulate: 1}: {
			Parameters: gib / 4, Gradients: gib / 4, Optimizer: gib / 2, Activations: 32 * testLayers * row / 4,
		},
		{Split: 1, Stages: 4, Accumulate: 8}: {
			Parameters: gib / 4, Gradients: gib/4 + gib/testLayers, Optimizer: gib / 2, Activations: 4 * 4 * 4 * row, // slots, layers and rows
		},
	} {
		want.Total = runtimeBytes + want.Parameters + want.Gradients + want.Optimizer + want.Activations
		if got, _, _ := Needs(even(64, own), Cluster{Hosts: []Host{{8, 8, 1 << 40}}}); got != want {
			t.Errorf("%+v: %v, want %v", own, got, want)
		}
	}
}

func TestThePlainestThatFitsIsRecommended(t *testing.T) {
	for memory, wants := range map[int64][]string{
		64 << 30: {"plain replicas, for which"},
		17 << 30: {"Recommended: worker.State{ShardOptimizer: true}\n", "Data parallelism also fits with worker.State{"},
		13 << 30: {"Recommended: worker.State{Split: 2}\n", "Plain data parallelism doesn't fit"},
		7 << 30:  {"worker.State{Split: 4, Accumulate: 4}"},
		1 << 30:  {"no division of 4 ranks fits, and the smallest (Split: 2, Stages: 2, Accumulate: 64, Recompute: true) needs 1.1 GiB"},
	} {
		p := decide(t, even(64, replicas), 1, Host{4, 4, memory}, topology.Links{})
		var text strings.Builder
		err := p.Write(&text)
		for _, want := range wants {
			if err != nil || !strings.Contains(text.String()+p.Advice(), want) {
				t.Errorf("with %d GiB: %v, want %q in:\n%s%s", memory>>30, err, want, &text, p.Advice())
			}
		}
	}
}

func TestRecommendationNamesWhatItReplaces(t *testing.T) {
	p := decide(t, even(64, Division{Split: 2, Stages: 2, Accumulate: 2}), 1, Host{4, 4, 64 << 30}, topology.Links{})
	if want := "This replaces the program's settings (Split: 2, Stages: 2, Accumulate: 2)."; !slices.Contains(p.why(), want) {
		t.Errorf("got %q, want the line %q", p.why(), want)
	}
}

// Gradients of 1 GiB take long on a slow network, so stages pay, whose messages are short.
func TestASlowNetworkIsSparedTheGradients(t *testing.T) {
	d := even(256, replicas)
	p := decide(t, d, 4, Host{1, 1, 1 << 40}, topology.Gigabit())
	ring := 2 * 3 / 4.0 * (1 << 30) / 0.112e6 // ms
	if got := p.Program.Step.Gradients + 64*2*testLayers; !approx.Equal(got/ring, 1, 0.1) {
		t.Errorf("gradients take %v ms, want about a ring's %v", got, ring)
	}
	if p.Recommended.Stages != 4 {
		t.Errorf("recommended %+v, want 4 stages", *p.Recommended)
	}
}

func FuzzDescription(f *testing.F) {
	f.Add([]byte(`{"Batch":4,"Own":{"split":1,"stages":2},"Divisible":true,"Variants":[{"Parts":1,
		"Ties":[{"Params":4,"Layers":[0,1]}],"Starts":{"1":[0],"2":[0,1]},"Samples":[{"Rows":2,"Layers":[{"Params":9},{"Forward":5}]}]}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var d Description
		if json.Unmarshal(text, &d) != nil {
			return
		}
		if p, err := Decide(&d, Cluster{Hosts: []Host{{2, 2, 1 << 30}}}); err == nil {
			if err := p.Write(io.Discard); err != nil {
				t.Error(err)
			}
		}
	})
}
