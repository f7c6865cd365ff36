package generate

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// letters are the tokens of the tiny models. There are 48, and some have several bytes.
const letters = "abcdefghijklmnopqrstuvwxyz .,!?0123456789äöüßαβγ"

// folder is a copy of a tiny model with 128 places, and a tokenizer of the given letters.
func folder(t testing.TB, family, letters string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("../../internal/compute/family/testdata", family))); err != nil {
		t.Fatal(err)
	}
	vocabulary := map[string]int{}
	for _, r := range letters {
		vocabulary[string(r)] = len(vocabulary)
	}
	text, _ := json.Marshal(vocabulary)
	put(t, dir, "tokenizer.json", `{"decoder": {"type": "Fuse"}, "model": {"type": "BPE", "merges": [], "vocab": `+string(text)+`}}`)
	return dir
}

func put(t testing.TB, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, name string) *pretrained.File {
	t.Helper()
	f, err := pretrained.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// halted is a model whose loop has not been started, and whose texts have no end token.
func halted(t testing.TB, f *pretrained.File, o Options) (*Model, *engine) {
	t.Helper()
	m, e, err := prepare(f, new(weights.Snapshot), o)
	if err != nil {
		t.Fatal(err)
	}
	m.ends = nil
	return m, e
}

// eager computes each operator as it is described, for a whole sequence and without a cache.
type eager struct{ tokens []int }

func (e eager) Tensor(_ nn.Kind, name string, s nn.Shape, initial func([]float32)) (any, error) {
	v := op.View{Shape: s, Data: make([]float32, s.Size())}
	if initial != nil {
		initial(v.Data)
	} else if name == "input" {
		for i, token := range e.tokens {
			v.Data[i] = float32(token)
		}
	}
	return v, nil
}

func (eager) Stored(_ string, s nn.Shape, values func() []float32) (any, error) {
	return op.View{Shape: s, Data: values()}, nil
}

func (eager) Op(o op.Op, _ nn.Shape, operands []nn.Value) (any, error) {
	var in []op.View
	for _, v := range operands {
		in = append(in, v.Of.(op.View))
	}
	return op.Run(o, in...)
}

func (eager) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

// The logits after each token are those of the whole sequence. They are the same bits whether the
// tokens come one by one on one thread, or in chunks beside another request on three.
func TestCachedLogits(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for _, family := range []string{"gpt2", "llama", "llama2", "llama3", "mistral", "qwen2", "qwen3"} {
		for _, half := range []bool{false, true} {
			f := open(t, folder(t, family, letters))
			r := rand.New(rand.NewPCG(1, 2))
			tokens := make([]int, 128)
			for i := range tokens {
				tokens[i] = r.IntN(48)
			}
			f.Length, f.BFloat16 = len(tokens), half
			built, err := f.Frozen().Build(eager{tokens}, 1)
			if err != nil {
				t.Fatal(err)
			}
			whole := built.Output.Of.(op.View).Data

			_, e := halted(t, f, Options{Threads: 1})
			var c, other cache
			var single [][]float32
			for place := range tokens {
				e.add(&c, tokens, place, place+1)
				e.run(1)
				single = append(single, slices.Clone(e.logits(0)))
				for i, got := range single[place] {
					if want := whole[place*len(single[0])+i]; !approx.Equal(got, want, 1e-5*(1+math.Abs(float64(want)))) {
						t.Fatalf("%s, bfloat16 %t: logit %d at place %d is %g, want %g", family, half, i, place, got, want)
					}
				}
			}

			_, e = halted(t, f, Options{Threads: 3})
			for c, step := (cache{}), 0; c.places < len(tokens); step++ {
				first := c.places
				end := min(first+1+r.IntN(40), len(tokens))
				e.add(&other, tokens, step, step+1)
				e.add(&c, tokens, end-1, end)
				e.add(&c, tokens, first, end-1)
				e.run(2)
				if !slices.Equal(e.logits(0), single[step]) || !slices.Equal(e.logits(1), single[end-1]) {
					t.Fatalf("%s, bfloat16 %t: logits at places %d and %d differ in a batch", family, half, step, end-1)
				}
			}
		}
	}
}

func TestStoredBFloat16StaysSo(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	dir := folder(t, "mistral", letters)
	halves := func() bool {
		c, err := describe(open(t, dir), new(weights.Snapshot), 1)
		if err != nil {
			t.Fatal(err)
		}
		return c.Code[len(c.Code)-1].Op.(op.Linear).Half
	}
	if halves() {
		t.Error("weights of float32 are rounded unasked")
	}
	set, err := weights.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	var sources []weights.Source
	for _, name := range set.Names() {
		tensor, _ := set.Tensor(name)
		source := weights.From(tensor)
		source.Type = kernels.BFloat16
		sources = append(sources, source)
	}
	if err := weights.Write(dir, sources); err != nil || !halves() {
		t.Errorf("weights of bfloat16 are widened; error %v", err)
	}
}

func TestAStepAllocatesNothing(t *testing.T) {
	for _, family := range []string{"gpt2", "qwen3", "mistral"} {
		f := open(t, folder(t, family, letters))
		f.Int8 = family == "mistral"
		m, e := halted(t, f, Options{Threads: 1})
		for _, r := range []Request{{Prompt: "one"}, {Prompt: "two", Temperature: 1, TopK: 9, TopP: 0.9}} {
			s, err := m.sequence(r)
			if err != nil || m.enter(s) != nil {
				t.Fatal(err)
			}
			s.tokens = slices.Grow(s.tokens, 128)
		}
		b := m.newBatch(e)
		if n := testing.AllocsPerRun(40, func() {
			m.gather(b)
			b.step(m.limits)
			for row, s := range b.drawing {
				s.tokens = append(s.tokens, b.drawn[row])
			}
		}); n > 0 || len(b.drawing) != 2 {
			t.Errorf("%s: a step of %d requests allocates %g times", family, len(b.drawing), n)
		}
	}
}
