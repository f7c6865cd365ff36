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

// LoRA puts an adapter of low rank beside Linear layers (Hu et al. 2021):
//
//	y = x·W + b + Alpha/Rank · (x·Aᵀ)·Bᵀ
//
// A is the layer's lora_A.weight, Rank × in. B is its lora_B.weight, out × Rank, and starts as zeros,
// so that training starts from what the layer computes without. Names and shapes are PEFT's.
type LoRA struct {
	Rank int
	// Of is a regular expression for the ends of layers' names: "c_attn", "q_proj|v_proj". Empty means
	// all Linear layers. Where several LoRAs fit a layer, the first counts.
	Of      string
	Alpha   float64 // 0 means Rank
	Dropout float32 // of what the adapter sees
}

// The tensors of an adapter are named by its layer and these.
const (
	AdapterA = ".lora_A.weight"
	AdapterB = ".lora_B.weight"
)

// Adapted is a Linear layer with an adapter.
type Adapted struct {
	LoRA              // whose Alpha is not 0
	Layer      string // the full name
	Transposed bool   // its weight is out × in
}

func isAdapter(name string) bool {
	return strings.HasSuffix(name, AdapterA) || strings.HasSuffix(name, AdapterB)
}

// adapters finds the layers that LoRAs are of.
type adapters struct {
	all     []LoRA
	of      []*regexp.Regexp
	used    []bool
	applied []Adapted
	linear  []string // the last names of the layers that could have one
}

func adaptersOf(all []LoRA) (adapters, error) {
	a := adapters{all: all, used: make([]bool, len(all))}
	for _, l := range all {
		of, err := regexp.Compile(`(?:^|\.)(?:` + cmp.Or(l.Of, ".*") + `)$`)
		switch {
		case err != nil:
			return a, fmt.Errorf("LoRA of %q: that is no regular expression: write names as in \"q_proj|v_proj\"", l.Of)
		case l.Rank < 1:
			return a, fmt.Errorf("LoRA of rank %d: want at least 1, such as 8", l.Rank)
		case !(l.Alpha >= 0) || math.IsInf(l.Alpha, 0) || !(l.Dropout >= 0 && l.Dropout < 1):
			return a, fmt.Errorf("LoRA with Alpha %v and Dropout %v: want an Alpha from 0, and a Dropout from 0 to below 1", l.Alpha, l.Dropout)
		}
		a.of = append(a.of, of)
	}
	return a, nil
}

// adapter is the one of the layer that b describes. A tied head has none, because it could not be
// merged without changing the embedding too. Nor has the Base's Head, which is trained whole.
func (b *Builder) adapter(l Linear) (Adapted, bool) {
	a := &b.adapters
	if len(a.all) == 0 || l.Tied != "" || b.start.Base != nil && within(b.start.Head, b.path) {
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

// unused refuses a LoRA that is of no layer, which is most likely mistyped.
func (a *adapters) unused() error {
	if i := slices.Index(a.used, false); i >= 0 {
		return fmt.Errorf("LoRA of %q finds no layer: the Linear layers are called %s", a.all[i].Of, strings.Join(a.linear, ", "))
	}
	return nil
}

// apply is what the adapter adds. A is divided as its layer's inputs are, and B as its outputs.
func (a Adapted) apply(b *Builder, x Value, out int, inputs, outputs layout) Value {
	in := x.Shape[len(x.Shape)-1]
	if a.Rank > min(in, out) {
		b.Fail("LoRA of rank %d for a weight of %d × %d: want a rank of at most %d", a.Rank, in, out, min(in, out))
	}
	if a.Dropout > 0 {
		x = b.Apply("lora_dropout", Dropout{a.Dropout}, x)
	}
	uniform := func(random *rand.Rand, _ Shape, to []float32) { // as torch's Linear, and so PEFT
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

// Merge adds to the layer's weight what the adapter's tensors add to its product.
func (a Adapted) Merge(weight, loraA, loraB []float32) {
	in, out := len(loraA)/a.Rank, len(loraB)/a.Rank
	first, second := op.View{Shape: Shape{out, a.Rank}, Data: loraB}, op.View{Shape: Shape{a.Rank, in}, Data: loraA}
	product := op.Product{}
	if !a.Transposed {
		first, second, product = second, first, op.Product{TransA: true, TransB: true}
	}
	added, err := op.Run(product, first, second)
	if err != nil {
		panic(err) // both have Rank in common
	}
	for i, x := range added.Data {
		weight[i] += a.scale() * x
	}
}
