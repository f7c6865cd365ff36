package pretrained

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// tiny is the folder of a small random model that transformers has saved.
func tiny(name string) string { return filepath.Join("../../internal/compute/family/testdata", name) }

func fine(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// opened is a model for rows of 8 tokens.
func opened(t *testing.T, dir string) *File {
	t.Helper()
	f, err := Open(dir)
	fine(t, err)
	t.Cleanup(func() { fine(t, f.Close()) })
	f.Length = 8
	return f
}

func built(t *testing.T, net nn.Net) *model.Model {
	t.Helper()
	m, err := model.Of(net)
	fine(t, err)
	return m
}

// samples are 4 rows of numbers from 4 to 11, as tokens or pixels, with targets of 0 and 1.
type samples struct{}

func (samples) Len() int { return 4 }

func (samples) Row(sample int, inputs ...[]float32) error {
	random := rand.New(rand.NewPCG(uint64(sample), 0))
	for i := range inputs[0] {
		inputs[0][i] = float32(4 + random.IntN(8))
	}
	for i := range inputs[1] {
		inputs[1][i] = float32((sample + i) % 2)
	}
	return nil
}

// answers are a model's outputs for the first sample.
func answers(t *testing.T, m *model.Model) []float32 {
	t.Helper()
	fine(t, m.Compile(1))
	fine(t, samples{}.Row(0, kernels.As[float32](m.Inputs()[0].Data), nil))
	out, err := m.Forward()
	fine(t, err)
	return slices.Clone(kernels.As[float32](out.Data))
}

// trained does some steps, and then what is asked.
func trained(t *testing.T, m *model.Model, then func(s *worker.Session) error) {
	t.Helper()
	state := &worker.State{Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(0.02)}
	fine(t, worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
		if err := s.Fit(worker.Sampler{Data: samples{}, Batch: 4, Epochs: 4}); err != nil {
			return err
		}
		return then(s)
	}))
}

type tuning struct {
	model    string
	classes  []string
	adapters []nn.LoRA
}

var tunings = map[string]tuning{
	"gpt2":            {"gpt2", nil, nil},
	"gpt2 lora":       {"gpt2", nil, []nn.LoRA{{Rank: 2, Of: "c_attn", Alpha: 6}}},
	"llama lora":      {"llama", nil, []nn.LoRA{{Rank: 2, Of: "q_proj|v_proj", Dropout: 0.1}, {Rank: 3, Of: "down_proj", Alpha: 1}}},
	"mistral":         {"mistral", nil, nil},
	"qwen2 lora":      {"qwen2", nil, []nn.LoRA{{Rank: 1}}},
	"bert lora":       {"bert", []string{"no", "yes"}, []nn.LoRA{{Rank: 2, Of: "query|value|dense"}}},
	"distilbert":      {"distilbert", []string{"no", "yes"}, nil},
	"distilbert lora": {"distilbert", []string{"no", "yes"}, []nn.LoRA{{Rank: 2, Of: "q_lin"}}},
	"vit":             {"vit", []string{"cat", "dog"}, nil},
	"vit lora":        {"vit", []string{"cat", "dog"}, []nn.LoRA{{Rank: 2}}},
	"resnet":          {"resnet", []string{"cat", "dog"}, nil},
}

// save trains, and saves to the folders saved and merged. It returns the model's answers before and after.
func (c tuning) save(t *testing.T, dir string) (before, after []float32) {
	f := opened(t, tiny(c.model))
	f.Classes = c.classes
	m := built(t, f.Net(c.adapters...))
	before = answers(t, m)
	trained(t, m, func(s *worker.Session) error {
		fine(t, f.SaveMerged(s, filepath.Join(dir, "merged")))
		return f.Save(s, filepath.Join(dir, "saved"))
	})
	return before, answers(t, m)
}

func TestWhatIsSavedAnswersAlike(t *testing.T) {
	for name, c := range tunings {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			before, after := c.save(t, dir)
			if d := approx.MaxRelDiff(before, after, 0); !(d > 1e-2) {
				t.Errorf("training has changed the answers by %g", d)
			}
			for _, folder := range []string{"saved", "merged"} {
				if d := approx.MaxRelDiff(answers(t, built(t, opened(t, filepath.Join(dir, folder)).Net())), after, 0); !(d < 1e-5) {
					t.Errorf("%s: the answers differ by %g", folder, d)
				}
			}
			if _, err := os.Stat(filepath.Join(dir, "saved", weights.AdapterFile)); (err == nil) != (c.adapters != nil) {
				t.Errorf("the file of adapters: %v", err)
			}
		})
	}
}

func TestOnlyAdaptersAreState(t *testing.T) {
	f := opened(t, tiny("llama"))
	want := answers(t, built(t, f.Net()))
	digests := map[string]bool{}
	for half, bound := range map[bool]float64{false: 0, true: 3e-2} {
		f.BFloat16 = half
		m := built(t, f.Net(nn.LoRA{Rank: 2, Of: "q_proj"}))
		if d := approx.MaxRelDiff(answers(t, m), want, 0); !(d <= bound) || half && d == 0 {
			t.Errorf("bfloat16 %v: with new adapters the answers differ by %g", half, d)
		}
		for _, p := range slices.Concat(m.Params(), m.Buffers()) {
			if !strings.Contains(p.Name, "q_proj.lora_") {
				t.Errorf("%s would be sent and saved", p.Name)
			}
		}
		frozen, digest := m.Base()
		again, _ := built(t, f.Net(nn.LoRA{Rank: 1})).Base()
		if table := frozen[0]; &table.Data.Bytes[0] != &again[0].Data.Bytes[0] || (len(table.Data.Bytes) == 2*272*16) != half {
			t.Errorf("bfloat16 %v: %s has %d bytes, or is a copy", half, table.Name, len(table.Data.Bytes))
		}
		digests[digest] = true
	}
	if len(digests) != 2 || digests[""] {
		t.Errorf("digests %v, want one for each type", digests)
	}
}

func TestFrozenLayersStayInTheFile(t *testing.T) {
	f, dir := opened(t, tiny("resnet")), t.TempDir()
	f.Classes, f.Image = []string{"cat", "dog"}, nn.Shape{3, 20, 24}
	m := built(t, f.Net())
	fine(t, m.Freeze("resnet"))
	if frozen, _ := m.Base(); len(m.Params()) != 2 || len(m.Buffers()) != 0 || len(frozen) == 0 {
		t.Errorf("%d parameters, %d buffers, %d frozen: want the head's two alone in the state", len(m.Params()), len(m.Buffers()), len(frozen))
	}
	trained(t, m, func(s *worker.Session) error { return f.Save(s, dir) })
	saved := opened(t, dir)
	saved.Image = f.Image
	if d := approx.MaxRelDiff(answers(t, built(t, saved.Net())), answers(t, m), 0); !(d < 1e-5) {
		t.Errorf("the saved model's answers differ by %g", d)
	}
}
