package nn

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/op"
)

// LoRA adds low-rank adapters to Linear layers (Hu et al. 2021):
//
//	y = x·W + b + Alpha/Rank · (x·Aᵀ)·Bᵀ
//
// A is the layer's lora_A.weight, with shape Rank × in. B is its lora_B.weight, with shape out × Rank. B is
// initialized with zeros, so the adapter has no effect at the start of training. The names and shapes match those
// of Hugging Face PEFT.
type LoRA struct {
	Rank int
	// Of selects the target layers. It is a regular expression that must match the last components of a layer's
	// name, such as "c_attn" or "q_proj|v_proj". If it is empty, all Linear layers are selected. If several LoRAs
	// match a layer, the first one applies.
	Of      string
	Alpha   float64 // 0 means Rank
	Dropout float32 // dropout probability for the adapter's input
}

// These suffixes are appended to a layer's name to form the names of its adapter's tensors.
const (
	AdapterA = ".lora_A.weight"
	AdapterB = ".lora_B.weight"
)

// Adapted describes a Linear layer that has a LoRA adapter.
type Adapted struct {
	LoRA              // the adapter's settings, with the default for Alpha filled in
	Layer      string // the layer's full name
	Transposed bool   // the layer's weight has shape out × in
}

func isAdapter(name string) bool {
	return strings.HasSuffix(name, AdapterA) || strings.HasSuffix(name, AdapterB)
}

// adapters matches a network's LoRA configurations with its Linear layers during a build, and records the matches.
type adapters struct {
	all     []LoRA
	of      []*regexp.Regexp
	used    []bool
	applied []Adapted
	linear  []string // last name components of the eligible layers, for error messages
}

func adaptersOf(all []LoRA) (adapters, error) {
	a := adapters{all: all, used: make([]bool, len(all))}
	for _, l := range all {
		of, err := regexp.Compile(`(?:^|\.)(?:` + cmp.Or(l.Of, ".*") + `)$`)
		switch {
		case err != nil:
			return a, fmt.Errorf("LoRA of %q: invalid regular expression: list layer names as in \"q_proj|v_proj\"", l.Of)
		case l.Rank < 1:
			return a, fmt.Errorf("LoRA of rank %d: want at least 1, such as 8", l.Rank)
		case !(l.Alpha >= 0) || math.IsInf(l.Alpha, 0) || !(l.Dropout >= 0 && l.Dropout < 1):
			return a, fmt.Errorf("LoRA with Alpha %v and Dropout %v: want a finite Alpha >= 0 and a Dropout in [0, 1)", l.Alpha, l.Dropout)
		}
		a.of = append(a.of, of)
	}
	return a, nil
}

// adapter returns the adapter of the current layer, if it has one. A tied output layer has none, because merging
// the adapter would also change the embedding. The layers in Base.Head have none either, because they are fully
// trained.
func (b *Builder) adapter(l Linear) (Adapted, bool) {
	a := &b.adapters
	if len(a.all) == 0 || l.Tied != "" || b.base.Base != nil && within(b.base.Head, b.path) {
		return Adapted{}, false
	}
	if last := b.path[strings.LastIndex(b.path, ".")+1:]; !slices.Contains(a.linear, last) {
		a.linear = append(a.linear, last)
	}
	for i, lora := range a.all {
		if !a.of[i].MatchString(b.path) {
			continue
		}
		lora.Alpha = cmp.Or(lora.Alpha, float64(lora.Rank))
		found := Adapted{lora, b.path, l.Transposed}
		a.used[i], a.applied = true, append(a.applied, found)
		return found, true
	}
	return Adapted{}, false
}

// unused returns an error if a LoRA matches no layer, which is most likely a typo.
func (a *adapters) unused() error {
	if i := slices.Index(a.used, false); i >= 0 {
		return fmt.Errorf("LoRA of %q matches no layer: the Linear layers are named %s", a.all[i].Of, strings.Join(a.linear, ", "))
	}
	return nil
}

// apply returns the term that the adapter adds to the layer's output. A is sharded like the layer's inputs, and B
// like its outputs.
func (a Adapted) apply(b *Builder, x Value, out int, inputs, outputs layout) Value {
	in := x.Shape[len(x.Shape)-1]
	if a.Rank > min(in, out) {
		b.Fail("LoRA of rank %d for a weight of %d × %d: want a rank of at most %d", a.Rank, in, out, min(in, out))
	}
	if a.Dropout > 0 {
		x = b.Apply("lora_dropout", Dropout{a.Dropout}, x)
	}
	uniform := func(random *rand.Rand, _ Shape, to []float32) { // the initializer of PyTorch's Linear, which PEFT uses
		for i := range to {
			to[i] = float32((2*random.Float64() - 1) / math.Sqrt(float64(in)))
		}
	}
	product := op.Linear{TransB: true}
	low := b.Op(product, x, b.tensor(Param, AdapterA[1:], uniform, Shape{a.Rank, in}, false, inputs.along(1)).Value)
	if a.scale() != 1 {
		low = b.Op(op.Scale{By: a.scale()}, low)
	}
	return b.Op(product, low, b.tensor(Param, AdapterB[1:], Zeros, Shape{out, a.Rank}, false, outputs).Value)
}

func (a Adapted) scale() float32 { return float32(a.Alpha / float64(a.Rank)) }

// Merge folds the adapter's tensors loraA and loraB into the layer's weight, in place.
func (a Adapted) Merge(weight, loraA, loraB []float32) {
	in, out := len(loraA)/a.Rank, len(loraB)/a.Rank
	first, second := op.View{Shape: Shape{out, a.Rank}, Data: loraB}, op.View{Shape: Shape{a.Rank, in}, Data: loraA}
	product := op.Product{}
	if !a.Transposed {
		first, second, product = second, first, op.Product{TransA: true, TransB: true}
	}
	added, err := op.Run(product, first, second)
	if err != nil {
		panic(err) // cannot happen: the inner dimension of both is Rank
	}
	for i, x := range added.Data {
		weight[i] += a.scale() * x
	}
}
