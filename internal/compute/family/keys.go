package family

import "github.com/gorun-ml/gorun/internal/ml/settings"

// commonKeys classifies the config.json keys that any architecture may have and that gorun does not apply. A key is
// either harmless, because it never changes a result, or unsupported unless it has one of the listed values.
var commonKeys = settings.Rules{
	Harmless: "" +
		// Where the file comes from, and notes for other programs.
		`model_type transformers_version _name_or_path name_or_path _commit_hash finetuning_task task_specific_params
		prefix tokenizer_class transformers.js_config unsloth_version unsloth_fixed sentence_transformers
		sbert_ce_default_activation_function ` +
		// How transformers computes the result, and its extra outputs. gorun always computes in float32.
		`dtype torch_dtype use_bfloat16 use_cache output_past output_attentions output_hidden_states return_dict torchscript
		tf_legacy_loss chunk_size_feed_forward gradient_checkpointing attn_implementation _attn_implementation
		_attn_implementation_autoset _attn_implementation_internal _flash_attn_2_enabled ` +
		// Duplicates of other settings, and of the tokenizer's settings.
		`label2id _num_labels sep_token_id eos_token_ids ` +
		// The standard deviation of a new head's random weights. gorun always uses 0.02.
		`initializer_range ` +
		// These have no effect in the architectures that have no field for them.
		`is_decoder add_cross_attention cross_attention_hidden_size tie_encoder_decoder tie_word_embeddings ` +
		generationKeys.Keys(), // see ReadGeneration
	Unsupported: map[string]string{"is_encoder_decoder": "[false]", "per_layer_config": "[{}]", "transformers_weights": "[]"},
}

var (
	decoderKeys = settings.Rules{Unsupported: map[string]string{"is_causal": "[true]"}}
	encoderKeys = settings.Rules{Unsupported: map[string]string{"is_causal": "[false]"}}
	llamaKeys   = decoderKeys.With(settings.Rules{Harmless: "pretraining_tp is_llama_config rope_interleaved use_mrope"})
)

// familyKeys classifies the keys that are specific to one architecture. The harmless keys belong to heads that
// gorun doesn't support, or are leftovers from the original code that transformers also ignores.
var familyKeys = map[string]settings.Rules{
	"bert": encoderKeys.With(settings.Rules{
		Harmless: "directionality pooler_fc_size pooler_num_attention_heads pooler_num_fc_layers pooler_size_per_head pooler_type",
	}),
	"distilbert": encoderKeys.With(settings.Rules{Harmless: "qa_dropout tie_weights_"}),
	"gpt2": decoderKeys.With(settings.Rules{
		Harmless: `n_ctx n_special predict_special_tokens reorder_and_upcast_attn
			summary_type summary_use_proj summary_activation summary_proj_to_labels summary_first_dropout`,
	}),
	"llama": llamaKeys, "mistral": llamaKeys, "qwen2": llamaKeys, "qwen3": llamaKeys,
	"resnet": {Harmless: "stage_names out_features out_indices _out_features _out_indices"},
	"timm": { // pretrained_cfg describes the preprocessing, which is up to the program
		Harmless: `num_features label_descriptions tag custom_load test_input_size min_input_size fixed_input_size interpolation
			crop_pct test_crop_pct crop_mode mean std num_classes label_offset pool_size first_conv classifier license
			description origin_url paper_name paper_ids notes url hf_hub_id`,
	},
	"vit": encoderKeys.With(settings.Rules{Harmless: "encoder_stride pooler_output_size pooler_act"}),
}

// aliases holds a model's width, number of layers and number of heads under the config.json keys that BERT uses.
// Architectures that have their own keys for these sizes accept BERT's too. If a file has both keys, BERT's takes
// precedence, as in transformers.
type aliases struct {
	AliasWidth  int `json:"hidden_size"`
	AliasLayers int `json:"num_hidden_layers"`
	AliasHeads  int `json:"num_attention_heads"`
}
