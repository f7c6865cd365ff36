package model

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
)

// What is described without memory is what a compiled part has.
func TestDescriptionsAreThoseOfCompiledModels(t *testing.T) {
	const blocks = 4
	for name, net := range map[string]nn.Net{
		"gpt":    {Input: nn.Shape{16}, Layer: nn.GPT{Vocabulary: 50, Width: 32, Heads: 4, Blocks: blocks}, Loss: nn.CrossEntropy{}},
		"images": {Input: nn.Shape{3, 16, 16}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{nn.Conv2D{Out: 8, Kernel: 3}, nn.BatchNorm2D{}, nn.ReLU{}, nn.Conv2D{Out: 8, Kernel: 3}, nn.ReLU{}, nn.Flatten{}, nn.Linear{Out: 10}}},
	} {
		m, err := Of(net)
		if err != nil {
			t.Fatal(err)
		}
		d := sizing.Description{Batch: 2, Own: sizing.Division{Split: 1, Stages: 1}}
		if err := m.Describe(sizing.Request{Ranks: 2, OnHost: 2}, &d); err != nil || m.unfilled == nil || len(d.Variants) != 2 {
			t.Fatalf("%s: %v, %d variants, has memory: %v; want two variants and no memory", name, err, len(d.Variants), m.unfilled == nil)
		}
		for _, v := range d.Variants {
			if err := m.Take(worker.Role{Parts: v.Parts}); err != nil {
				t.Fatal(err)
			}
			if err := m.Compile(v.Samples[0].Rows); err != nil {
				t.Fatal(err)
			}
			var params, kept, scratch, sums float64
			for _, l := range v.Samples[0].Layers {
				params, kept, scratch = params+l.Params, kept+l.Kept, max(scratch, l.Scratch)
				for _, n := range append(l.SumsForward, l.SumsBackward...) {
					sums += n
				}
			}
			for _, p := range m.Params() {
				params -= float64(p.Data.Len())
			}
			if arena := float64(m.batch.train.(*Planned).Program.Arena); params != 0 || kept > arena || kept+scratch < 0.9*arena || kept+scratch > 1.5*arena {
				t.Errorf("%s in %d parts: %v parameters too many; keeps %v and needs %v more, and the arena has %v", name, v.Parts, params, kept, scratch, arena)
			}
			summed := 0.0
			m.SumParts(func(x []float32) error { summed += float64(len(x)); return nil })
			if _, err := m.Backward(func(int, []float32) {}); err != nil || sums > summed || sums < 0.98*summed { // the loss sums a few itself
				t.Errorf("%s in %d parts: %v; sums %v numbers, described as %v", name, v.Parts, err, summed, sums)
			}
		}
	}
}

func TestASparseTableIsDescribedWithoutItsGradient(t *testing.T) {
	const rows, width = 1 << 20, 16
	needs := func(sparse bool) sizing.Memory {
		m, err := Of(nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: nn.Sequential{
			nn.Embedding{Vocabulary: rows, Width: width, Sparse: sparse}, nn.Flatten{}, nn.Linear{Out: 1, NoBias: true},
		}})
		if err != nil {
			t.Fatal(err)
		}
		d := sizing.Description{Batch: 2, Own: sizing.Division{Split: 1, Stages: 1}}
		if err := m.Describe(sizing.Request{Ranks: 1, OnHost: 1}, &d); err != nil {
			t.Fatal(err)
		}
		memory, _, _ := sizing.Needs(&d, sizing.Cluster{Hosts: []sizing.Host{{Ranks: 1, Cores: 1, Memory: 1 << 30}}})
		return memory
	}
	const table, head = 4 * rows * width, 4 * 4 * width
	if got := needs(false); got.Parameters != table+head || got.Gradients != table+head {
		t.Errorf("a dense table needs %+v, want %d bytes of each", got, table+head)
	}
	if got := needs(true); got.Parameters != table+head || got.Gradients != head || got.Activations > 1<<20 {
		t.Errorf("a sparse table needs %+v, want gradients of %d bytes, and few activations", got, head)
	}
}

func TestDescriptionOfSharedWeightsAndLookups(t *testing.T) {
	describe := func(layers ...nn.Layer) []sizing.Variant {
		m, err := Of(nn.Net{Input: nn.Shape{3}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential(layers)})
		if err != nil {
			t.Fatal(err)
		}
		d := sizing.Description{Batch: 2, Own: sizing.Division{Split: 1, Stages: 1}}
		if err := m.Describe(sizing.Request{Ranks: 2, OnHost: 2}, &d); err != nil {
			t.Fatal(err)
		}
		return d.Variants
	}
	first := describe(nn.Embedding{Vocabulary: 50, Width: 8, Divided: true}, nn.Linear{Out: 4})[0].Samples[0].Layers[0]
	if first.Lookups != 2*3*8 || first.Params != 8*4+4 || first.Largest != 8*4 || first.Input == 0 {
		t.Errorf("a row-sharded table: %+v, want 48 elements looked up, their gradient, and only the parameters of Linear", first)
	}
	for _, v := range describe(nn.Name("token", nn.Embedding{Vocabulary: 50, Width: 8}), nn.LayerNorm{}, nn.Linear{Out: 50, NoBias: true, Tied: "token.weight"}) {
		layers := v.Samples[0].Layers
		if len(v.Ties) != 1 || v.Ties[0].Params != float64(50*8/v.Parts) || !slices.Equal(v.Ties[0].Layers, []int{0, len(layers) - 1}) {
			t.Errorf("%d parts: ties %+v, want the embedding in the first and the last of %d layers", v.Parts, v.Ties, len(layers))
		}
		replicated := 0.0
		for _, l := range layers {
			replicated += l.Replicated
		}
		if want := float64(2 * 8 * (v.Parts - 1)); replicated != want {
			t.Errorf("%d parts: %v replicated parameters, want %v", v.Parts, replicated, want)
		}
	}
}
