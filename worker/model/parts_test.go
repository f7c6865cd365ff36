package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// course is what a model computes: outputs and gradients at first, and the losses of some steps.
type course struct {
	outputs, losses []float32
	grads           [][]float32
}

// descend trains on three rows, the last of which is padding. Inputs and targets are below 7.
func descend(t testing.TB, m *Model, steps int) (c course) {
	if err := m.Compile(3); err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(1, 2))
	for k, in := range m.Inputs() {
		for i := range in.Data.Len() {
			kernels.As[float32](in.Data)[i] = float32(r.IntN(7+k) - k) // some targets are left out
		}
	}
	m.Mask()[2] = 0
	outputs, _, err := m.Score()
	if err != nil {
		t.Fatal(err)
	}
	c.outputs = slices.Clone(kernels.As[float32](outputs.Data))
	for step := range steps {
		m.Draw(1, step, []int{4, 9})
		grads := make([][]float32, len(m.params))
		loss, err := m.Backward(func(i int, g []float32) { grads[i] = slices.Clone(g) })
		if err != nil {
			t.Fatal(err)
		}
		for i, p := range m.params {
			for j, g := range grads[i] {
				kernels.As[float32](p.Data)[j] -= 0.002 * g
			}
		}
		c.losses = append(c.losses, float32(loss))
		if step == 0 {
			c.grads = grads
		}
	}
	return c
}

// agree wants numbers within 1e-5, of the largest where that is above 1.
func agree(t testing.TB, what string, got, want []float32) {
	bound := 1e-5 * max(1, float64(kernels.Largest(want)))
	if approx.MaxDiff(got, want) > bound {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// grouped is Llama's attention with Qwen's norm: 10 heads of 2 in 5 groups.
func grouped(b *nn.Builder, x nn.Value) nn.Value {
	project := func(name string, out int) nn.Value {
		return b.Apply(name, nn.Linear{Out: out, Heads: 5, Transposed: true, Init: nn.Normal(0.2)}, x)
	}
	q := b.Apply("norm", nn.RMSNorm{Eps: 0.1}, b.Op(op.Reshape{To: op.DimsOf(0, 0, 10, 2)}, project("q", 20)))
	qkv := b.Op(op.Concat{Axis: 2}, b.Op(op.Reshape{To: op.DimsOf(0, 0, -1)}, q), project("k", 10), project("v", 10))
	qkv = b.Op(op.Rotary{Heads: 15, Size: 2}, qkv, b.Places(x.Shape[1]))
	y := b.Op(op.Attention{Heads: 10, Groups: 5, Causal: true, Dropout: op.Dropout{P: 0.2, Layer: "a"}}, qkv)
	if y.Divided() != q.Divided() {
		return b.Fail("the heads were gathered")
	}
	return y
}

// convolutions is a layer of a user's, as in docs/guides/parallelism.md.
func convolutions(b *nn.Builder, x nn.Value) nn.Value {
	wide := b.Part("wide", nn.Normal(0.1), nn.Division{Axis: 0}, 7, x.Shape[1], 1, 1)
	narrow := b.Part("narrow", nn.Normal(0.1), nn.Division{Axis: 1}, 3, 7, 1, 1)
	y := b.OpInParts(1, op.Conv2D{}, x, wide)
	return b.OpSummed(op.Conv2D{}, b.Op(op.ReLU{}, y), narrow)
}

func TestPartsComputeAsTheWhole(t *testing.T) {
	table, head := nn.Name("table", nn.Embedding{Vocabulary: 7, Width: 10}), nn.Linear{Out: 7}
	for name, c := range map[string]struct {
		layer  nn.Layer
		lora   []nn.LoRA
		frozen []string
	}{
		"linear":  {layer: nn.Sequential{table, nn.Linear{Out: 11}, nn.ReLU{}, nn.Dropout{P: 0.3}, nn.Linear{Out: 6, Transposed: true}, nn.ReLU{}, head}},
		"gathers": {layer: nn.Sequential{table, nn.Residual{Body: nn.Linear{Out: 10}}, nn.Linear{Out: 9}, nn.LayerNorm{}, head}},
		"tied":    {layer: nn.Sequential{table, nn.SwiGLU{Hidden: 13, Bias: true}, nn.Linear{Out: 7, Tied: "table.weight"}}},
		"grouped": {layer: nn.Sequential{table, nn.Func(grouped), head}},
		"adapted": {layer: nn.Sequential{table, nn.MultiHeadAttention{Heads: 5}, head}, lora: []nn.LoRA{{Rank: 2, Dropout: 0.2}}, frozen: []string{"table"}},
		"own": {layer: nn.Sequential{table, nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
			y := convolutions(b, b.Op(op.Reshape{To: op.DimsOf(0, 2, 4, 5)}, x))
			return b.Op(op.Reshape{To: op.DimsOf(0, 4, -1)}, y)
		}), head}},
		"GPT": {layer: nn.GPT{Vocabulary: 11, Width: 10, Heads: 5, Blocks: 2, Dropout: 0.1}},
	} {
		net := nn.Net{Input: nn.Shape{4}, Layer: c.layer, Loss: nn.CrossEntropy{}, Adapters: c.lora}
		made := func(t testing.TB, r worker.Role) *Model {
			m, err := Of(net)
			if err == nil {
				err = m.Freeze(c.frozen...)
			}
			if err == nil && c.lora != nil { // what a program sets is kept
				kernels.As[float32](m.Params()[0].Data)[1] = 0.5
			}
			if err == nil {
				err = m.Take(r)
			}
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		steps := 3
		if name == "GPT" {
			steps = 100
		}
		want := descend(t, made(t, worker.Role{}), steps)
		for parts := 2; parts <= 5; parts++ {
			t.Run(fmt.Sprint(name, parts), func(t *testing.T) {
				collectivetest.Run(t, parts, func(t testing.TB, rank int, comm *collective.Comm) {
					m := made(t, worker.Role{Part: rank, Parts: parts})
					m.SumParts(func(x []float32) error { return comm.AllReduce(kernels.Of(x), kernels.Sum) })
					got := descend(t, m, steps)
					agree(t, "outputs", got.outputs, want.outputs)
					for i, loss := range got.losses {
						if !approx.Equal(loss, want.losses[i], 2e-5) {
							t.Fatalf("step %d: the loss of two rows is %v, want %v", i, loss, want.losses[i])
						}
					}
					for i, p := range m.Params() {
						agree(t, p.Name, got.grads[i], m.Cuts()[i].Take(want.grads[i]))
					}
					if m.Notice() != "" {
						t.Errorf("not all is cut: %s", m.Notice())
					}
				})
			})
		}
	}
}

func TestWhatCannotBeCut(t *testing.T) {
	m, err := Of(nn.Net{Input: nn.Shape{4, 6}, Layer: nn.Name("look", nn.MultiHeadAttention{Heads: 2}), Loss: nn.SquaredError{}})
	must(t, err)
	if err := m.Take(worker.Role{Parts: 3}); err == nil || !strings.Contains(err.Error(), "look.qkv: 3 tensor-parallel shards exceed the layer's 2 heads") {
		t.Errorf("3 parts of 2 heads: %v", err)
	}
	m = normed(t)
	must(t, m.Take(worker.Role{Parts: 2}))
	must(t, m.Compile(1))
	if !strings.HasSuffix(m.Notice(), "replicated on every tensor-parallel rank: conv") {
		t.Errorf("the notice is %q, want it to name conv", m.Notice())
	}
	if _, err := m.Forward(); err == nil || !strings.Contains(err.Error(), "not connected to the other shards") {
		t.Errorf("a part alone: %v", err)
	}
}
