package family_test

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/program"
)

// paddedDevice is not a program.CPU, so a model computes all positions on it.
type paddedDevice struct{ program.CPU }

// Every text model skips its padding. The padding holds values that would fail the pass if it were computed.
func TestPaddingIsSkipped(t *testing.T) {
	const pad = 5
	lengths := [rows]int{4, length, 1}
	for name, dropouts := range map[string]string{
		"gpt2":                  `"attn_pdrop": 0.2, "resid_pdrop": 0.2`,
		"mistral":               `"attention_dropout": 0.2`,
		"qwen3":                 `"attention_dropout": 0.2`,
		"llama-classifier":      `"attention_dropout": 0.2`,
		"bert-classifier":       `"attention_probs_dropout_prob": 0.2, "hidden_dropout_prob": 0.2`,
		"distilbert-classifier": `"attention_dropout": 0.2, "dropout": 0.2`,
	} {
		changes := `{"pad_token_id": 5, ` + dropouts + `}`
		traits := must(family.Read(configOf(name, changes))).Traits
		gradients := func(m tiny, padding float32) (all []float32) {
			ids, targets := kernels.As[float32](m.Inputs()[0].Data), kernels.As[float32](m.Inputs()[1].Data)
			clear(targets)
			for i := range ids {
				id, target := float32(pad+1+i%7), float32(i%9)
				if i%length >= lengths[i/length] {
					id, target = padding, -1
				}
				ids[i] = id
				if traits.Writes {
					targets[i] = target
				}
			}
			loss := must(m.Backward(func(_ int, grad []float32) { all = append(all, grad...) }))
			return append(all, float32(loss))
		}
		padded := load(name, changes)
		must(0, padded.ComputeOn(paddedDevice{}))
		must(0, padded.Compile(rows))
		padded.Draw(1, 0, []int{0, 1, 2})
		want := gradients(padded, pad)

		m, padding := load(name, changes), float32(pad)
		if traits.Writes {
			padding = float32(traits.Vocabulary)
		} else {
			table := m.Params()[0]
			if !strings.Contains(table.Name, "embed") {
				t.Fatalf("%s: the first parameter is %s, want the token embeddings", name, table.Name)
			}
			copy(kernels.As[float32](table.Data)[pad*table.Shape[1]:], slices.Repeat([]float32{float32(math.NaN())}, table.Shape[1]))
		}
		if d := approx.MaxRelDiff(gradients(m, padding), want, 1); !(d <= 1e-5) {
			t.Errorf("%s: the loss and gradients differ by %.2g from those with padding", name, d)
		}
	}
}

// As in transformers, only GPT-2 has no padding_idx.
func TestLookupGivesPadRowNoGradient(t *testing.T) {
	const pad = 5
	for _, name := range []string{"gpt2-classifier", "llama-classifier", "bert-classifier", "distilbert-classifier", "bert", "mistral", "qwen2", "qwen3"} {
		// gradient returns the logits and the table's gradient for a batch that has the token pad within a text.
		gradient := func(changes string) (logits, table []float32, width int) {
			m := load(name, changes)
			ids := kernels.As[float32](m.Inputs()[0].Data)
			for i := range ids {
				ids[i] = float32(pad + (i%length+1)%7)
			}
			logits = m.logits()
			must(m.Backward(func(i int, grad []float32) {
				if i == 0 {
					table = slices.Clone(grad)
				}
			}))
			return logits, table, m.Params()[0].Shape[1]
		}
		wantLogits, want, width := gradient(`{"pad_token_id": 4}`) // a token that the batch lacks
		logits, got, _ := gradient(`{"pad_token_id": 5}`)
		if !slices.Equal(logits, wantLogits) {
			t.Errorf("%s: the pad token changes the logits", name)
		}
		row, trained := got[pad*width:][:width], want[pad*width:][:width]
		isZero, isSame := slices.Equal(row, make([]float32, width)), slices.Equal(row, trained)
		embedding := must(family.Read(configOf(name, "{}"))).Embedding()
		tied := embedding.Tied && !strings.HasSuffix(name, "-classifier")
		if gpt2 := strings.HasPrefix(name, "gpt2"); isSame != gpt2 || isZero != (!gpt2 && !tied) {
			t.Errorf("%s, tied %t: the pad row's gradient is %v, and %v for an ordinary token", name, tied, row, trained)
		}
		if copy(row, trained); !slices.Equal(got, want) {
			t.Errorf("%s: the pad token changes the gradient of other rows", name)
		}
	}
}
