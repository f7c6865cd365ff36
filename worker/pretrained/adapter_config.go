package pretrained

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/worker/nn"
)

// adapterConfig is the subset of PEFT's LoraConfig that gorun supports.
type adapterConfig struct {
	Kind     string   `json:"peft_type"`
	Task     *string  `json:"task_type"`
	Base     string   `json:"base_model_name_or_path"`
	Revision string   `json:"revision,omitempty"`
	Rank     int      `json:"r"`
	Alpha    float64  `json:"lora_alpha"`
	Dropout  float32  `json:"lora_dropout"`
	Ranks    patterns `json:"rank_pattern,omitempty"`
	Alphas   patterns `json:"alpha_pattern,omitempty"`
	Layers   any      `json:"target_modules"` // a list of names, or a regular expression
	Whole    []string `json:"modules_to_save"`
	InByOut  bool     `json:"fan_in_fan_out"`
	Root     bool     `json:"use_rslora,omitempty"` // the scale is Alpha/√Rank

	Excluded any  `json:"exclude_modules,omitempty"`     // like Layers
	Blocks   any  `json:"layers_to_transform,omitempty"` // one index, or a list
	Stacks   any  `json:"layers_pattern,omitempty"`      // what precedes that index in a layer's name
	Tie      bool `json:"ensure_weight_tying,omitempty"`
}

var adapterKeys = settings.Rules{
	Harmless: "" +
		`peft_version auto_mapping inference_mode runtime_config ` +
		// The stored tensors show which biases were trained.
		`bias ` +
		// Without an effect unless one of the unsupported settings is set, or only when adapters are created.
		`megatron_core qalora_group_size loftq_config eva_config corda_config astra_config lora_ga_config`,
	Unsupported: map[string]string{
		// The other initializations, such as PiSSA and OLoRA, subtract the initial B·A from the base.
		"init_lora_weights": `[true, false, "gaussian", "orthogonal", "eva", "mica", "nora"]`,

		"use_dora": "[false]", "use_qalora": "[false]", "lora_bias": "[false]", "use_bdlora": "[false]",
		"layer_replication": "[[]]", "alora_invocation_tokens": "[[]]", "target_parameters": "[[]]", "trainable_token_indices": "[[], {}]",
		"arrow_config": "[]", "kasa_config": "[]", "monteclora_config": "[]", "velora_config": "[]", "megatron_config": "[{}]",
	},
}

const mergeRemedy = "merge the adapters with PEFT's merge_and_unload, and open that model"

// checkKind rejects PEFT methods other than LoRA, whose settings have different meanings.
func checkKind(kind string) error {
	switch kind {
	case "LORA":
		return nil
	case "PROMPT_TUNING", "MULTITASK_PROMPT_TUNING", "P_TUNING", "PREFIX_TUNING", "ADAPTION_PROMPT", "CPT", "CARTRIDGE":
		return fmt.Errorf("their peft_type is %q, but gorun supports only LORA: "+
			"learned prompts can't be merged into a model, so run them with PEFT", kind)
	}
	return fmt.Errorf("their peft_type is %.40q, but gorun supports only LORA: %s", kind, mergeRemedy)
}

// check rejects settings that gorun does not support.
func (c adapterConfig) check(found settings.Findings) error {
	if c.Base == "" || !(c.Alpha > 0) {
		return fmt.Errorf("%s lacks base_model_name_or_path or a positive lora_alpha: add them to the file", adapterConfigFile)
	}
	if c.Task != nil && !slices.Contains([]string{"CAUSAL_LM", "SEQ_CLS", "FEATURE_EXTRACTION"}, *c.Task) {
		return fmt.Errorf("task_type is %.40q, and gorun has no head for that task: run the adapters with PEFT", *c.Task)
	}
	for _, p := range slices.Concat(c.Ranks, c.Alphas) {
		if _, err := regexp.Compile(p.layers); err != nil || !(p.value > 0) {
			return fmt.Errorf("rank_pattern or alpha_pattern has %.60q: %v: want a pattern in Go's syntax and a value above 0", p.layers, p.value)
		}
	}
	return found.Refusal(mergeRemedy)
}

// targets reports whether PEFT would add a LoRA adapter to the named layer under this configuration. It returns an
// error for a regular expression that Go's syntax doesn't support.
func (c adapterConfig) targets(layer string) (bool, error) {
	excluded, err := selects(c.Excluded, layer)
	if err != nil || excluded || c.saves(layer) {
		return false, err
	}
	if c.Layers == nil || c.Layers == "all-linear" {
		return true, nil
	}
	chosen, err := selects(c.Layers, layer)
	names, isList := c.Layers.([]any)
	if !chosen || !isList || slices.Contains(names, any(layer)) || len(listOf(c.Blocks)) == 0 {
		return chosen, err
	}
	stacks := listOf(c.Stacks)
	if len(stacks) == 0 || c.Stacks == "" {
		stacks = []any{`[^.]*`}
	}
	for _, stack := range stacks {
		pattern, err := regexp.Compile(fmt.Sprintf(`(?:^|\.)%v\.(\d+)\.`, stack))
		if err != nil {
			return false, err
		}
		if match := pattern.FindStringSubmatch(layer); match != nil {
			block, err := strconv.ParseFloat(match[len(match)-1], 64)
			return slices.Contains(listOf(c.Blocks), any(block)), err
		}
	}
	return false, nil
}

// saves reports whether the named layer or tensor belongs to a module in modules_to_save. PEFT trains a full copy
// of such a module.
func (c adapterConfig) saves(name string) bool {
	return slices.ContainsFunc(c.Whole, func(module string) bool { return strings.Contains("."+name+".", "."+module+".") })
}

// selects reports whether a PEFT setting such as target_modules matches a layer. The setting is either a list of
// name suffixes or a regular expression for the whole name.
func selects(setting any, layer string) (bool, error) {
	if pattern, ok := setting.(string); ok {
		return regexp.MatchString(`^(?:`+pattern+`)$`, layer)
	}
	return slices.ContainsFunc(listOf(setting), func(name any) bool { return strings.HasSuffix("."+layer, fmt.Sprint(".", name)) }), nil
}

// listOf returns the values of a setting that is a list, one value, or null.
func listOf(setting any) []any {
	if list, ok := setting.([]any); ok || setting == nil {
		return list
	}
	return []any{setting}
}

// rank returns the LoRA rank (r) of the named layer's adapter.
func (c adapterConfig) rank(layer string) int {
	return int(c.Ranks.of(layer, float64(cmp.Or(c.Rank, 8))))
}

// lora returns the adapter settings for a layer, given its name in PEFT (theirs) and in the network (ours).
func (c adapterConfig) lora(theirs, ours string) nn.LoRA {
	l := nn.LoRA{Rank: c.rank(theirs), Of: "^" + regexp.QuoteMeta(ours), Alpha: c.Alphas.of(theirs, c.Alpha), Dropout: c.Dropout}
	if c.Root {
		l.Alpha *= math.Sqrt(float64(l.Rank))
	}
	return l
}

// configOf returns the PEFT configuration for adapters. It lists each layer by its full name.
func configOf(adapted []nn.Adapted) adapterConfig {
	first := adapted[0]
	c := adapterConfig{Kind: "LORA", Rank: first.Rank, Alpha: first.Alpha, Dropout: first.Dropout, InByOut: !first.Transposed}
	var layers []string
	for _, a := range adapted {
		layers = append(layers, a.Layer)
		if a.Rank != c.Rank {
			c.Ranks = append(c.Ranks, pattern{a.Layer, float64(a.Rank)})
		}
		if a.Alpha != c.Alpha {
			c.Alphas = append(c.Alphas, pattern{a.Layer, a.Alpha})
		}
	}
	c.Layers = layers
	return c
}

// patterns is PEFT's rank_pattern or alpha_pattern: a JSON object that maps layer name patterns to values. It keeps
// the file's order, because PEFT uses the first key that matches a layer.
type patterns []pattern

type pattern struct {
	layers string // regular expression that matches the end of a layer's name
	value  float64
}

// of returns the value of the first pattern that matches the layer's name, or the default otherwise if none
// matches.
func (all patterns) of(layer string, otherwise float64) float64 {
	for _, p := range all {
		if matches, _ := regexp.MatchString(`^(?:.*\.)?(?:`+p.layers+`)$`, layer); matches {
			return p.value
		}
	}
	return otherwise
}

func (all *patterns) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	if first, err := d.Token(); err != nil || first != nil && first != json.Delim('{') {
		return errors.New("rank_pattern and alpha_pattern must be objects")
	}
	for d.More() {
		key, err := d.Token()
		p := pattern{layers: fmt.Sprint(key)}
		if err := cmp.Or(err, d.Decode(&p.value)); err != nil {
			return err
		}
		*all = append(*all, p)
	}
	return nil
}

func (all patterns) MarshalJSON() ([]byte, error) {
	values := make(map[string]float64) // configOf's patterns don't overlap, so their order doesn't matter
	for _, p := range all {
		values[p.layers] = p.value
	}
	return json.Marshal(values)
}
