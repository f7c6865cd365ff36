package op_test

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// attentions have each attribute alone, and all together.
var attentions = []op.Attention{
	{Heads: 2},
	{Heads: 2, Causal: true},
	{Heads: 4, Groups: 2},
	{Heads: 2, Causal: true, Window: 3},
	{Heads: 2, Causal: true, Window: 70},
	{Heads: 2, Masked: true},
	{Heads: 3, Groups: 1, Causal: true, Window: 4, Masked: true},
}

// attended are operands of four rows. Their masks have no padding, some at the end, some all over, and nothing else.
func attended(o op.Attention, places, size int) []op.View {
	qkv := optest.Normal(1, 4, places, (o.Heads+2*cmp.Or(o.Groups, o.Heads))*size)
	if !o.Masked {
		return []op.View{qkv}
	}
	mask := optest.Classes(2, 2, 4, places)
	for i := range places {
		mask.Data[i], mask.Data[places+i], mask.Data[3*places+i] = 1, float32(max(places/3-i, 0)), 0
	}
	mask.Data[2*places] = 0
	return []op.View{qkv, mask}
}

func TestAttention(t *testing.T) {
	for _, o := range attentions {
		optest.Check(t, o, attended(o, 1, 1)...)
		optest.Check(t, o, attended(o, 6, 3)...)
		o.Dropout = op.Dropout{P: 0.3, Layer: "a"}
		optest.Check(t, o, attended(o, 6, 3)...)
	}
	dropping := op.Attention{Heads: 1, Causal: true, Dropout: op.Dropout{P: 0.3, Layer: "a"}}
	optest.Check(t, dropping, optest.Normal(1, 1, 70, 3)) // in two blocks
}

// TestAttentionInBlocks has more places than a block of queries, and compares with what is
// written down plainly.
func TestAttentionInBlocks(t *testing.T) {
	const places, size = 150, 4
	for _, o := range attentions {
		in, given := attended(o, places, size), optest.Normal(2, 4, places, o.Heads*size)
		got, gradients := optest.Gradients(t, o, given, in...)
		want, wantGradient := plainAttention(o, in, given)
		matches(t, "the result of "+op.Name(o), got, want)
		matches(t, "the gradient of "+op.Name(o), gradients[0], wantGradient)
	}
}

// Where all scores are equal and all values 1, the result is the share of probabilities that were kept, over 1 − P.
func TestAttentionDropsBySample(t *testing.T) {
	const places = 100
	o := op.Attention{Heads: 2, Dropout: op.Dropout{P: 0.25, Layer: "a"}}
	run := func(train bool, samples ...int) []float32 {
		c := op.Call{
			In: []op.View{optest.Uniform(1, 1, 1, len(samples), places, 6)}, Out: optest.Normal(1, len(samples), places, 2),
			Saved: make([]float32, len(samples)*2*places), Work: new(op.Workspace), Draw: op.Draw{Train: train, Samples: samples},
		}
		o.Run(&c)
		return c.Out.Data
	}
	both := run(true, 5, 9)
	if !slices.Equal(both[2*places:], run(true, 9)) || slices.Equal(both[:2*places], both[2*places:]) {
		t.Error("a sample must lose the same in any row, and two samples not the same")
	}
	var mean, variance float64
	for _, y := range both {
		mean, variance = mean+float64(y)/(4*places), variance+float64((y-1)*(y-1))/(4*places)
	}
	if want := 0.25 / 0.75 / places; !approx.Equal(mean, 1, 0.01) || !approx.Equal(variance/want, 1, 0.3) {
		t.Errorf("mean %g and variance %g, want 1 and %g", mean, variance, want)
	}
	matches(t, "evaluation", op.View{Shape: op.Shape{2 * places}, Data: run(false, 5)}, optest.Uniform(1, 1, 1, 2*places))
}

func TestAttentionRefuses(t *testing.T) {
	for o, in := range map[op.Attention][]op.Shape{
		{Heads: 3, Groups: 2}:                   {{1, 2, 7}},
		{Heads: 2, Groups: 1}:                   {{1, 2, 6}},
		{Heads: 1, Window: 2}:                   {{1, 2, 3}},
		{Heads: 1, Masked: true}:                {{1, 2, 3}},
		{Heads: 2, Masked: true}:                {{1, 2, 6}, {1, 3}},
		{Heads: 1, Dropout: op.Dropout{P: 0.5}}: {{1, 2, 3}},
	} {
		if _, err := o.Shape(in); err == nil {
			t.Errorf("%s takes %v", op.Name(o), in)
		}
	}
}

func TestEveryAttentionHasGPUKernels(t *testing.T) {
	for _, o := range append(slices.Clone(attentions), op.Attention{Heads: 1, Dropout: op.Dropout{P: 0.1, Layer: "a"}}) {
		if !op.Launches(o) || !op.Launches(o.Backward(nil).Steps[0].Op) {
			t.Errorf("%s or its gradient has no GPU kernel", op.Name(o))
		}
	}
}

// plainAttention is attention and its gradient in double precision.
func plainAttention(o op.Attention, in []op.View, given op.View) (out, gradient op.View) {
	qkv, groups := in[0], cmp.Or(o.Groups, o.Heads)
	rows, places, size := qkv.Shape[0], qkv.Shape[1], given.Shape[2]/o.Heads
	sums, grads := make([]float64, len(given.Data)), make([]float64, len(qkv.Data))
	for r := range rows {
		for h := range o.Heads {
			heads := [3]int{h, o.Heads + h*groups/o.Heads, o.Heads + groups + h*groups/o.Heads}
			at := func(place, which, i int) int { return (r*places+place)*qkv.Shape[2] + heads[which]*size + i }
			for q := range places {
				p, dp, total, inner := make([]float64, places), make([]float64, places), 0.0, 0.0
				to := ((r*places+q)*o.Heads + h) * size
				var seen []int
				for k := range places {
					if !(o.Causal && k > q || o.Window > 0 && q-k >= o.Window || o.Masked && in[1].Data[r*places+k] == 0) {
						seen = append(seen, k)
					}
				}
				for _, k := range seen {
					for i := range size {
						p[k] += float64(qkv.Data[at(q, 0, i)]) * float64(qkv.Data[at(k, 1, i)])
						dp[k] += float64(given.Data[to+i]) * float64(qkv.Data[at(k, 2, i)])
					}
					p[k] = math.Exp(p[k] / math.Sqrt(float64(size)))
					total += p[k]
				}
				for _, k := range seen {
					p[k] /= total
					inner += p[k] * dp[k]
				}
				for _, k := range seen {
					ds := p[k] * (dp[k] - inner) / math.Sqrt(float64(size))
					for i := range size {
						sums[to+i] += p[k] * float64(qkv.Data[at(k, 2, i)])
						grads[at(q, 0, i)] += ds * float64(qkv.Data[at(k, 1, i)])
						grads[at(k, 1, i)] += ds * float64(qkv.Data[at(q, 0, i)])
						grads[at(k, 2, i)] += p[k] * float64(given.Data[to+i])
					}
				}
			}
		}
	}
	single := func(shape op.Shape, x []float64) op.View {
		v := op.View{Shape: shape, Data: make([]float32, len(x))}
		for i := range x {
			v.Data[i] = float32(x[i])
		}
		return v
	}
	return single(given.Shape, sums), single(qkv.Shape, grads)
}

func TestAttentionDropoutDoesNotDependOnLength(t *testing.T) {
	const width = 4
	o := op.Attention{Heads: 2, Causal: true, Dropout: op.Dropout{P: 0.5, Layer: "a"}}
	qkv := optest.Normal(1, 1, 100, 3*width)
	attend := func(length int) []float32 {
		c := op.Call{
			In:    []op.View{{Shape: op.Shape{1, length, 3 * width}, Data: qkv.Data[:length*3*width]}},
			Out:   op.View{Shape: op.Shape{1, length, width}, Data: make([]float32, length*width)},
			Saved: make([]float32, o.Heads*length), Work: new(op.Workspace),
			Draw: op.Draw{Train: true, Seed: 1, Samples: []int{7}},
		}
		o.Run(&c)
		return c.Out.Data
	}
	want := attend(100)
	for _, length := range []int{5, 33, 70} {
		if d := approx.MaxDiff(attend(length), want[:length*width]); !(d <= 1e-5) {
			t.Errorf("the outputs at length %d differ by %.2g from those at length 100", length, d)
		}
	}
}
