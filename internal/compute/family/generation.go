package family

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/ml/settings"
)

// Generation holds the settings from generation_config.json that gorun applies. A nil field is not set.
type Generation struct {
	Sample      *bool    `json:"do_sample"`
	Temperature *float64 `json:"temperature"`
	TopK        *int     `json:"top_k"`
	TopP        *float64 `json:"top_p"`
	MinP        float64  `json:"min_p"`
	Penalty     *float64 `json:"repetition_penalty"`

	MaxNewTokens int     `json:"max_new_tokens"`
	MaxLength    int     `json:"max_length"` // not applied; reported as unsupported if it would cut generation short
	MinNewTokens *int    `json:"min_new_tokens"`
	MinLength    int     `json:"min_length"` // includes the prompt; MinNewTokens overrides it
	Ends         numbers `json:"eos_token_id"`
	Stop         texts   `json:"stop_strings"`

	Suppress      []int   `json:"suppress_tokens"`
	SuppressFirst []int   `json:"begin_suppress_tokens"`
	BadWords      [][]int `json:"bad_words_ids"`
	NoRepeat      int     `json:"no_repeat_ngram_size"`
}

var generationKeys = settings.Rules{
	Harmless: "" +
		// Metadata, and tokens for empty prompts, padded batches and encoder-decoder models.
		`transformers_version _from_model_config _commit_hash bos_token_id pad_token_id decoder_start_token_id ` +
		// Performance settings, and extra outputs of transformers.
		`use_cache cache_implementation cache_config max_cache_len return_legacy_cache compile_config disable_compile
		continuous_batching_config low_memory prefill_chunk_size renormalize_logits remove_invalid_values
		output_attentions output_hidden_states output_scores output_logits return_dict_in_generate ` +
		// Speculative decoding, which gives the same text.
		`use_mtp is_assistant num_assistant_tokens num_assistant_tokens_schedule assistant_confidence_threshold
		prompt_lookup_num_tokens max_matching_ngram_size assistant_early_exit assistant_lookbehind target_lookbehind
		assistant_ensemble_weight speculation_type ` +
		// These have no effect unless num_beams is set.
		`early_stopping length_penalty diversity_penalty num_beam_groups`,
	Unsupported: map[string]string{
		"num_beams": "[1]", "num_return_sequences": "[1]", "penalty_alpha": "[0]", "dola_layers": "[]", "guidance_scale": "[1]",
		"typical_p": "[1]", "top_h": "[]", "epsilon_cutoff": "[0]", "eta_cutoff": "[0]", "max_time": "[]",
		"encoder_repetition_penalty": "[1]", "encoder_no_repeat_ngram_size": "[0]", "exponential_decay_length_penalty": "[]",
		"forced_bos_token_id": "[]", "forced_eos_token_id": "[]", "forced_decoder_ids": "[[]]", "force_words_ids": "[[]]",
		"constraints": "[[]]", "sequence_bias": "[[], {}]", "token_healing": "[false]", "watermarking_config": "[]",
	},
}

// ReadGeneration parses a model's generation settings from the text of generation_config.json. Older models keep
// these settings in config.json instead. For them, pass config.json and set legacy, which suppresses the unknown
// keys that Read has already reported.
func ReadGeneration(text []byte, legacy bool, model Traits) (Generation, settings.Findings, error) {
	var g Generation
	if err := decode(text, &g); err != nil {
		return g, settings.Findings{}, err
	}
	found := settings.Check(text, generationKeys, g)
	if legacy {
		found.Unknown = nil
	}
	const legacyDefault = 20 // which older releases of transformers wrote for every model
	if g.MaxNewTokens == 0 && g.MaxLength > 0 && g.MaxLength < model.Places && (!legacy || g.MaxLength != legacyDefault) {
		found.Unsupported = append(found.Unsupported, fmt.Sprintf("max_length is %d", g.MaxLength))
	}
	absent := func(token int) bool { return token < 0 || token >= model.Vocabulary }
	g.Ends = slices.DeleteFunc(g.Ends, absent)
	g.Suppress, g.SuppressFirst = slices.DeleteFunc(g.Suppress, absent), slices.DeleteFunc(g.SuppressFirst, absent)
	for _, word := range g.BadWords {
		if len(word) == 0 || slices.ContainsFunc(word, absent) {
			return g, found, fmt.Errorf("bad_words_ids has %v: want lists of tokens from 0 to %d", word, model.Vocabulary-1)
		}
	}
	return g, found, cmp.Or(
		inRange("temperature", g.Temperature, "0 or more", func(x float64) bool { return x >= 0 }),
		inRange("top_k", g.TopK, "a number of tokens, or 0 for all", func(n int) bool { return n >= -1 }),
		inRange("top_p", g.TopP, "0 to 1", func(p float64) bool { return p >= 0 && p <= 1 }),
		inRange("min_p", &g.MinP, "0 to 1", func(p float64) bool { return p >= 0 && p <= 1 }),
		inRange("repetition_penalty", g.Penalty, "more than 0", func(x float64) bool { return x > 0 }),
		inRange("max_new_tokens", &g.MaxNewTokens, "1 or more", func(n int) bool { return n >= 0 }),
		inRange("no_repeat_ngram_size", &g.NoRepeat, "0 or more", func(n int) bool { return n >= 0 }),
	)
}

// inRange returns an error if a setting is present and ok rejects it.
func inRange[T any](name string, value *T, want string, ok func(T) bool) error {
	if value != nil && !ok(*value) {
		return fmt.Errorf("%s is %v: want %s", name, *value, want)
	}
	return nil
}

// texts is a list of strings in a JSON configuration file, where it may also be written as a single string or as
// null.
type texts []string

func (t *texts) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	return json.Unmarshal(text, (*[]string)(t))
}
