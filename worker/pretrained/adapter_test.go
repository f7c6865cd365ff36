package pretrained

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/ml/settings/settingstest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// warned is opened that also returns the warning.
func warned(t *testing.T, dir string) (f *File, warning string) {
	t.Helper()
	warning = settingstest.Stderr(t, func() { f = opened(t, dir) })
	return f, warning
}

func zeros(name string, rows, columns int) weights.Source {
	return weights.From(checkpoint.Tensor{Name: name, Shape: []int{rows, columns}, Data: kernels.Of(make([]float32, rows*columns))})
}

// idleAdapters is a folder with an adapter that adds nothing to the first q_proj of a Llama, and more settings and tensors.
func idleAdapters(t *testing.T, base string, settings map[string]any, tensors ...weights.Source) string {
	const layer = "model.layers.0.self_attn.q_proj"
	tensors = append(tensors, zeros(layer+".lora_A.weight", 2, 16), zeros(layer+".lora_B.weight", 16, 2))
	for i := range tensors {
		tensors[i].Name = adapterPrefix + tensors[i].Name
	}
	config := map[string]any{"peft_type": "LORA", "base_model_name_or_path": base, "r": 2, "lora_alpha": 2, "target_modules": []string{"q_proj"}}
	maps.Copy(config, settings)
	dir := t.TempDir()
	fine(t, weights.WriteAdapters(dir, tensors))
	fine(t, writeJSON(dir, adapterConfigFile, config))
	return dir
}

func TestOneWarningNamesWhatIsIgnored(t *testing.T) {
	base := edited(t, tiny("llama"), configFile, `"vocab_size"`, `"tilt": 1, "vocab_size"`)
	_, got := warned(t, idleAdapters(t, base, map[string]any{"use_magic": false}, zeros("model.layers.1.mlp.up_proj.lora_A.weight", 2, 16)))
	want := "ignoring unknown settings in adapter_config.json: use_magic; adapters of layers that target_modules doesn't select: " +
		"model.layers.1.mlp.up_proj; unknown settings in config.json: tilt\n"
	if !strings.HasSuffix(got, want) || strings.Count(got, "\n") != 1 {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestAdapterTensorsThatCannotBeApplied(t *testing.T) {
	_, err := Open(idleAdapters(t, tiny("llama"), nil, zeros("model.embed_tokens.lora_embedding_A", 2, 272)))
	refused(t, err, "target_modules has the embedding model.embed_tokens", "merge_and_unload")
	_, err = Open(idleAdapters(t, tiny("llama"), nil, zeros("model.layers.1.self_attn.q_proj.lora_A.weight", 2, 16)))
	refused(t, err, "needs both lora_A and lora_B")
	refused(t, failure(opened(t, idleAdapters(t, tiny("llama"), nil, zeros("v_head.weight", 1, 16))).Net()), "the adapters have tensors", "v_head.weight")
}

// The tiny Llama ties its head. A head of zeros makes all logits 0.
func TestAHeadOfItsOwnIsNotTied(t *testing.T) {
	stored := t.TempDir()
	base := opened(t, tiny("llama"))
	sources := []weights.Source{zeros("lm_head.weight", 272, 16)}
	for _, name := range base.weights.Names() {
		tensor, _ := base.weights.Tensor(name)
		sources = append(sources, weights.From(tensor))
	}
	fine(t, weights.Write(stored, sources))
	fine(t, base.copy(configFile, stored))
	saved := idleAdapters(t, tiny("llama"), map[string]any{"modules_to_save": []string{"lm_head"}}, zeros("lm_head.weight", 272, 16))
	for _, dir := range []string{stored, saved} {
		if got := answers(t, built(t, opened(t, dir).Net())); slices.ContainsFunc(got, func(x float32) bool { return x != 0 }) {
			t.Errorf("the logits begin with %v, want zeros", got[:4])
		}
	}
}

func TestAdaptersOverrideTheirBaseFileByFile(t *testing.T) {
	base := edited(t, tiny("llama"), configFile)
	for _, name := range companions {
		fine(t, os.WriteFile(filepath.Join(base, name), []byte("{}"), 0o600))
	}
	for _, c := range []struct{ name, text, hides string }{
		{"tokenizer.json", "{}", ""},
		{"chat_template.jinja", "", ""},
		{"generation_config.json", "{}", ""},
		{"tokenizer_config.json", "{}", "special_tokens_map.json added_tokens.json"},
		{"tokenizer_config.json", `{"chat_template": "a"}`, "special_tokens_map.json added_tokens.json chat_template.jinja"},
	} {
		dir := idleAdapters(t, base, nil)
		fine(t, os.WriteFile(filepath.Join(dir, c.name), []byte(c.text), 0o600))
		f := opened(t, dir)
		for _, name := range companions {
			want := filepath.Join(base, name)
			if name == c.name || strings.Contains(c.hides, name) {
				want = filepath.Join(dir, name)
			}
			if got := f.Path(name); got != want {
				t.Errorf("with the adapters' own %s: %s, want %s", c.name, got, want)
			}
		}
	}
}
