package family_test

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/worker/nn"
)

func TestTraits(t *testing.T) {
	colours := []string{"red", "green", "blue"}
	for name, want := range map[string]family.Traits{
		"gpt2":            {Type: "gpt2", Writes: true, Vocabulary: 272, Places: 128, Pad: 2, Ends: []int{2}},
		"llama3":          {Type: "llama", Writes: true, Vocabulary: 48, Places: 128, Pad: 2, Ends: []int{2, 4}},
		"gpt2-classifier": {Type: "gpt2", Vocabulary: 48, Places: 128, Ends: []int{2}, Labels: colours},
		"bert":            {Type: "bert", Vocabulary: 48, Places: 32},
		"vit":             {Type: "vit", Pad: -1, Labels: colours, Image: nn.Shape{3, 12, 12}},
		"timm-resnet18":   {Type: "timm", Pad: -1, Labels: []string{"LABEL_0", "LABEL_1", "LABEL_2"}, Image: nn.Shape{1, 40, 40}},
	} {
		if got := must(family.Read(configOf(name, "{}"))).Traits; !reflect.DeepEqual(got, want) {
			t.Errorf("%s has %+v, want %+v", name, got, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		model, changes string
		task           family.Task
		want           string
	}{
		{model: "gpt2", changes: `{"model_type": "t5"}`, want: `"t5" is not supported: use one of bert, distilbert, gpt2, llama`},
		{model: "gpt2", changes: `{"n_layer": "two"}`, want: "n_layer can't be a JSON string"},
		{model: "gpt2", changes: `{"n_layer": 1000000000}`, want: "n_layer is 1000000000: want 1 to"},
		{model: "gpt2", changes: `{"n_head": 3}`, want: "n_head is 3: want a divisor of n_embd"},
		{model: "llama2", changes: `{"sliding_window": 4}`, want: "sliding_window is 4"},
		{model: "gpt2", changes: `{"attn_pdrop": 1}`, want: "attn_pdrop is 1"},
		{model: "gpt2", changes: `{"scale_attn_by_inverse_layer_idx": true}`, want: "scale_attn_by_inverse_layer_idx is true"},
		{model: "gpt2", changes: `{"activation_function": "mish"}`, want: `activation_function is "mish"`},
		{model: "gpt2", changes: `{}`, task: family.Task{Length: 129}, want: "supports lengths from 1 to 128"},
		{model: "gpt2", changes: `{}`, task: family.Task{Classes: []string{"a"}}, want: "needs at least two classes"},
		{model: "llama", changes: `{"rope_scaling": {"type": "yarn", "factor": 4}}`, want: `rope_type is "yarn"`},
		{model: "llama", changes: `{"rope_scaling": {"type": "linear"}}`, want: "factor is 0"},
		{model: "llama", changes: `{"partial_rotary_factor": 0.5}`, want: "partial_rotary_factor is 0.5"},
		{model: "llama", changes: `{"num_key_value_heads": 0}`, want: "num_key_value_heads is 0"},
		{model: "llama", changes: `{"head_dim": 3}`, want: "head_dim is 3"},
		{model: "llama", changes: `{"quantization_config": {"bits": 4}}`, want: "quantized weights are not supported"},
		{model: "qwen2", changes: `{"layer_types": ["full_attention", "linear_attention"]}`, want: `"linear_attention"`},
		{model: "qwen2", changes: `{"layer_types": ["full_attention"]}`, want: "layer_types has 1 entries"},
		{model: "bert", changes: `{"position_embedding_type": "relative_key"}`, want: "position_embedding_type is relative_key"},
		{model: "bert", changes: `{"is_decoder": true}`, want: "is_decoder is true"},
		{model: "bert", changes: `{"tie_word_embeddings": false}`, want: "tie_word_embeddings is false"},
		{model: "bert", changes: `{"architectures": ["BertForQuestionAnswering"]}`, want: "set Classes"},
		{model: "bert-classifier", changes: `{"problem_type": "multi_label_classification"}`, want: "is multi-label"},
		{model: "bert-classifier", changes: `{"id2label": {"1": "a", "2": "b"}}`, want: "none with ID 0"},
		{model: "vit", changes: `{"patch_size": 13}`, want: "patch_size is 13"},
		{model: "vit", changes: `{}`, task: family.Task{Image: nn.Shape{3, 8, 8}}, want: "position embeddings for 3×12×12"},
		{model: "resnet", changes: `{}`, task: family.Task{Image: nn.Shape{1, 8, 8}}, want: "takes 3 channels"},
		{model: "resnet", changes: `{"depths": [1]}`, want: "depths has 1 entries and hidden_sizes 2"},
		{model: "timm-resnet18", changes: `{"architecture": "resnet50d"}`, want: `"resnet50d" is not supported`},
		{model: "timm-resnet18", changes: `{"model_args": {"stem_type": "deep"}}`, want: "stem_type"},
		{model: "timm-resnet18", changes: `{"num_classes": 0}`, want: "set Classes"},
	} {
		f, err := family.Read(configOf(c.model, c.changes))
		if err == nil {
			_, err = f.Describe(c.task)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: %v, want %q", c.model, c.changes, err, c.want)
		}
	}
}

// The names are those of published files.
func TestNames(t *testing.T) {
	for _, c := range [][3]string{
		{"gpt2", "h.0.attn.c_attn.bias", "transformer.h.0.attn.c_attn.bias"},
		{"gpt2", "h.0.attn.bias", ""},
		{"gpt2", "lm_head.weight", ""},
		{"llama2", "lm_head.weight", "lm_head.weight"},
		{"llama2", "model.layers.0.self_attn.rotary_emb.inv_freq", ""},
		{"bert", "bert.embeddings.LayerNorm.gamma", "bert.embeddings.LayerNorm.weight"},
		{"bert", "embeddings.LayerNorm.beta", "bert.embeddings.LayerNorm.bias"},
		{"bert", "bert.pooler.dense.bias", ""},
		{"bert-classifier", "cls.predictions.bias", ""},
		{"bert-classifier", "stranger.weight", "stranger.weight"},
	} {
		d := must(must(family.Read(configOf(c[0], "{}"))).Describe(family.Task{}))
		if name, used := d.Name(c[1]); used != (c[2] != "") || used && name != c[2] {
			t.Errorf("%s: %s is called %s, and used is %t; want %q", c[0], c[1], name, used, c[2])
		}
	}
}

// transformers renames ViT's layers as it loads them.
func TestModules(t *testing.T) {
	d := must(must(family.Read(configOf("vit", "{}"))).Describe(family.Task{}))
	for name, want := range map[string]string{
		"vit.encoder.layer.1.attention.attention.query":     "vit.layers.1.attention.q_proj",
		"vit.encoder.layer.0.attention.output.dense.weight": "vit.layers.0.attention.o_proj.weight",
		"vit.encoder.layer.0.output.dense.lora_A.weight":    "vit.layers.0.mlp.fc2.lora_A.weight",
		"classifier": "classifier",
	} {
		if back, _ := d.Name(want); d.Module(name) != want || back != name {
			t.Errorf("%s is %s there, and %s is %s here", name, d.Module(name), want, back)
		}
	}
}

// Whatever a config.json says, it is refused or described.
func FuzzRead(f *testing.F) {
	for _, config := range must(filepath.Glob("testdata/*/config.json")) {
		f.Add(must(os.ReadFile(config)))
	}
	f.Add([]byte(`[1]`))
	f.Add([]byte(`{"model_type": "qwen3", "num_attention_heads": 0, "eos_token_id": "x"}`))
	f.Fuzz(func(_ *testing.T, config []byte) {
		read, err := family.Read(config)
		if err != nil {
			return
		}
		for _, classes := range [][]string{nil, {"a", "b"}} {
			if d, err := read.Describe(family.Task{Length: 1, Classes: classes}); err == nil {
				_, _, _ = nn.Net{Input: d.Input, Layer: d.Layer, Loss: d.Loss}.Weights()
			}
		}
	})
}
