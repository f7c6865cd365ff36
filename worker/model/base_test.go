package model_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// counted are weights that know how many of their numbers were read.
type counted struct {
	shapes  map[string]nn.Shape
	values  map[string][]float32
	numbers int64
	read    atomic.Int64
}

func (c *counted) Shapes() map[string]nn.Shape                { return c.shapes }
func (c *counted) Read(name string, to []float32)             { c.read.Add(int64(copy(to, c.values[name]))) }
func (c *counted) Share(name string) ([]float32, bool, error) { return c.values[name], false, nil }
func (c *counted) Digest() (string, error)                    { return "counted", nil }

// pretrainedPoet starts from the initial values of a network without tied tensors.
func pretrainedPoet(t *testing.T) (nn.Net, *counted) {
	t.Helper()
	block := nn.TransformerBlock{Heads: 3, Hidden: 10, Causal: true}
	net := nn.Net{Input: nn.Shape{4}, Loss: nn.CrossEntropy{}, Seed: 5, Layer: nn.Sequential{
		nn.Embedding{Vocabulary: 7, Width: 6, Init: nn.Normal(0.3)}, block, block, nn.Linear{Out: 7},
	}}
	m, err := model.Of(net)
	if err != nil {
		t.Fatal(err)
	}
	c := &counted{shapes: map[string]nn.Shape{}, values: map[string][]float32{}}
	for _, p := range m.Params() {
		c.shapes[p.Name], c.values[p.Name] = p.Shape, kernels.As[float32](p.Data)
		c.numbers += int64(p.Data.Len())
	}
	net.Base = &nn.Base{Weights: c}
	return net, c
}

func TestStagesReadOnlyTheirOwnOfABase(t *testing.T) {
	net, weights := pretrainedPoet(t)
	alone := onOneRank(t, net, 4)
	weights.read.Store(0)
	(&troupe{ranks: 3, steps: 4, net: net, state: dividedIn(1, 3, false)}).follows(t, alone)
	if got := weights.read.Load(); got != weights.numbers {
		t.Errorf("3 stages have read %d numbers, want each of %d once", got, weights.numbers)
	}
}

func TestStagesHoldOnlyTheirOwnFrozenWeights(t *testing.T) {
	net, _ := pretrainedPoet(t)
	net.Adapters = []nn.LoRA{{Rank: 2}}
	frozen := func(r worker.Role) (numbers int) {
		m, err := model.Of(net)
		if err == nil {
			err = m.Take(r)
		}
		if err != nil {
			t.Fatal(err)
		}
		tensors, digest := m.Base()
		if digest != "counted" {
			t.Errorf("%v has the digest %q", r, digest)
		}
		for _, x := range tensors {
			numbers += x.Data.Len()
		}
		return numbers
	}
	first, second := frozen(worker.Role{Parts: 2, Stages: 2}), frozen(worker.Role{Parts: 2, Stage: 1, Stages: 2})
	if all := frozen(worker.Role{Parts: 2}); min(first, second) == 0 || first+second != all {
		t.Errorf("the stages of a part hold %d and %d frozen numbers, want %d together", first, second, all)
	}
	alone := onOneRank(t, net, 8)
	for _, x := range [][2]int{{1, 3}, {2, 2}} {
		t.Run(fmt.Sprint(x), func(t *testing.T) {
			(&troupe{ranks: x[0] * x[1], steps: 8, net: net, state: dividedIn(x[0], x[1], false)}).follows(t, alone)
		})
	}
}
