package family

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/ml/settings/settingstest"
)

func TestAllKeysOfTransformers(t *testing.T) {
	for _, config := range settingstest.Cases[json.RawMessage](t, "configs.json") {
		if f, err := Read(config); err != nil {
			t.Errorf("%s: %v", config, err)
		} else if f.Unknown != nil {
			t.Errorf("%s: the keys %q need a field or a rule", f.Type, f.Unknown)
		}
	}
}

func TestUnknownAndUnsupportedKeys(t *testing.T) {
	f, err := Read([]byte(`{"model_type": "llama", "n_embd": 8, "rope_parameters": {"tilt": 1}, "top_k": 50, "is_causal": true}`))
	if want := []string{"n_embd", "rope_parameters.tilt"}; err != nil || !slices.Equal(f.Unknown, want) {
		t.Errorf("%+v, %v: want the unknown keys %q", f, err, want)
	}
	for config, want := range map[string]string{
		`{"model_type": "qwen3", "is_causal": false}`:        "is_causal is false",
		`{"model_type": "bert", "is_encoder_decoder": true}`: "is_encoder_decoder is true",
		`{"model_type": "gpt2", "num_attention_heads": 7}`:   "n_head is 7",
		`{"model_type": "distilbert", "hidden_size": 100}`:   "dim, which is 100",
	} {
		if _, err := Read([]byte(config)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", config, err, want)
		}
	}
}
