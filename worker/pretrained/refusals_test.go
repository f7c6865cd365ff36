package pretrained

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

func refused(t *testing.T, err error, want ...string) {
	t.Helper()
	for _, part := range want {
		if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v, want a line with %q", err, part)
		}
	}
}

// edited is a copy of a folder, in one of whose files texts are replaced.
func edited(t *testing.T, from, name string, oldnew ...string) string {
	dir := t.TempDir()
	fine(t, os.CopyFS(dir, os.DirFS(from)))
	text, err := os.ReadFile(filepath.Join(dir, name))
	fine(t, err)
	fine(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.NewReplacer(oldnew...).Replace(string(text))), 0o600))
	return dir
}

func failure(net nn.Net) error {
	_, err := model.Of(net)
	return err
}

func TestAllDifferencesComeInOneError(t *testing.T) {
	dir := edited(t, tiny("llama"), configFile,
		`"num_hidden_layers": 2`, `"num_hidden_layers": 1`, `"intermediate_size": 24`, `"intermediate_size": 20`, `"attention_bias": false`, `"attention_bias": true`)
	refused(t, failure(opened(t, dir).Net()),
		"missing tensors: model.layers.0.self_attn.q_proj.bias", "unexpected tensors: model.layers.1.input_layernorm.weight", "and 4 more",
		"model.layers.0.mlp.up_proj.weight has shape 24×16, want 20×16")
}

func TestWrongNets(t *testing.T) {
	f := opened(t, tiny("gpt2"))
	for want, l := range map[string]nn.LoRA{
		"the Linear layers are named c_attn, c_proj, c_fc": {Rank: 2, Of: "q_proj"},
		"invalid regular expression":                       {Rank: 2, Of: "*.c_attn"},
		"want at least 1":                                  {},
		"want a rank of at most 16":                        {Rank: 17},
		"a Dropout in [0, 1)":                              {Rank: 1, Dropout: 1},
	} {
		refused(t, failure(f.Net(l)), want)
	}
	f.Length = 129
	refused(t, failure(f.Net()), "supports lengths from 1 to 128")
	_, err := Open(t.TempDir())
	refused(t, err, "has no config.json")
	_, err = opened(t, tiny("vit")).Tokenizer()
	refused(t, err, "is an image model")
}

func TestWrongAdapters(t *testing.T) {
	dir := t.TempDir()
	tunings["distilbert lora"].save(t, dir)
	saved := filepath.Join(dir, "saved")
	for want, oldnew := range map[string][]string{
		"use_dora is true":                     {`"r":`, `"use_dora": true, "r":`},
		`their peft_type is "IA3"`:             {`"LORA"`, `"IA3"`},
		`init_lora_weights is "pissa_niter_4"`: {`"r":`, `"init_lora_weights": "pissa_niter_4", "r":`},
		`init_lora_weights is "olora"`:         {`"r":`, `"init_lora_weights": "olora", "r":`},
		"learned prompts can't be merged":      {`"LORA"`, `"PROMPT_TUNING"`},
		`task_type is "TOKEN_CLS"`:             {`"task_type": null`, `"task_type": "TOKEN_CLS"`},
		"give it rank 3":                       {`"r": 2`, `"r": 3`},
		"no lora_A and lora_B for any layer":   {`q_lin"`, `k_lin"`},
		"adapter_config.json is damaged":       {`"r":`, `"r"`},
		"were trained on base weights":         {`testdata/distilbert"`, `testdata/distilbert-classifier"`},
		"the base model of":                    {`testdata/distilbert"`, `testdata/gone"`},
	} {
		_, err := Open(edited(t, saved, adapterConfigFile, oldnew...))
		refused(t, err, want)
	}
	f := opened(t, saved)
	refused(t, failure(f.Net(nn.LoRA{Rank: 1})), "already has adapters")
	f.Classes = []string{"a", "b", "c"}
	refused(t, failure(f.Net()), `were trained for "no", "yes", but Classes is "a", "b", "c"`)

	f = opened(t, tiny("distilbert"))
	f.Net(nn.LoRA{Rank: 1})
	refused(t, f.CheckFolder(filepath.Join(dir, "merged")), "holds a full model")
	f.Net()
	refused(t, f.CheckFolder(saved), "holds adapters")
	refused(t, f.CheckFolder(tiny("distilbert")), "that training starts from")
	refused(t, f.CheckFolder(filepath.Join(saved, adapterConfigFile, "below")), "can't write to")
	fine(t, f.CheckFolder(filepath.Join(dir, "new", "deep")))
}

func TestInt8IsOnlyForGeneration(t *testing.T) {
	f := opened(t, tiny("llama"))
	f.Int8 = true
	for _, net := range []nn.Net{f.Net(), f.Net(nn.LoRA{Rank: 1, Of: "v_proj"}), f.Frozen()} {
		refused(t, failure(net), "File.Int8 is only for text generation")
	}
	fine(t, f.fits(f.Frozen(), 10<<10, 1))
}

// The tiny Llama has 8,272 numbers: 33 KiB.
func TestMoreMemoryThanThereIs(t *testing.T) {
	f := opened(t, tiny("llama"))
	whole, adapted := f.Net(), f.Net(nn.LoRA{Rank: 1, Of: "v_proj"})
	fine(t, f.fits(whole, 70<<10, 1))
	fine(t, f.fits(adapted, 40<<10, 8))
	refused(t, f.fits(whole, 200<<10, 4), "at least 259 KiB for 4 ranks, but this host has 200 KiB: at most 3 would fit")
	refused(t, f.fits(whole, 40<<10, 1), "with LoRA it needs 33 KiB")
	refused(t, f.fits(whole, 20<<10, 1), "with LoRA and bfloat16 it needs 17 KiB")
	refused(t, f.fits(adapted, 20<<10, 1), "in bfloat16 it needs 17 KiB")
	refused(t, f.fits(adapted, 1<<10, 1), "use a smaller model")

	m := built(t, adapted)
	m.Within(1 << 20)
	fine(t, m.Compile(4))
	if err := m.Compile(400); !errors.As(err, new(*worker.RoomError)) || m.Rows() != 4 {
		t.Errorf("400 rows in a MiB: %v", err)
	}
}

func TestWhichTokenizersSuit(t *testing.T) {
	gpt2, qwen := Traits{Vocabulary: 50257, Ends: []int{50256}}, Traits{Vocabulary: 152064, Ends: []int{151645}}
	if !tokenizerMatches(50257, gpt2) || !tokenizerMatches(151665, qwen) {
		t.Error("a model's own tokenizer is refused")
	}
	if tokenizerMatches(50265, gpt2) || tokenizerMatches(49152, gpt2) || tokenizerMatches(28996, Traits{Vocabulary: 119547}) {
		t.Error("another model's tokenizer is taken")
	}
}
