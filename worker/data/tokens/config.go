package tokens

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/internal/text/bom"
)

const (
	configFile  = "tokenizer_config.json"
	specialFile = "special_tokens_map.json"
	addedFile   = "added_tokens.json"
)

// config holds the settings from the files that accompany tokenizer.json. As in transformers, they override
// tokenizer.json.
type config struct {
	Class       string             `json:"tokenizer_class"`
	Added       map[int]addedToken `json:"added_tokens_decoder"`
	Truncation  string             `json:"truncation_side"`
	PrefixSpace *bool              `json:"add_prefix_space"`
	Legacy      *bool              `json:"legacy"` // Llama 2: text after a special token also gets a leading space

	Lower   *bool    `json:"do_lower_case"` // BERT
	Chinese *bool    `json:"tokenize_chinese_chars"`
	Accents *bool    `json:"strip_accents"`
	Basic   *bool    `json:"do_basic_tokenize"` // these two matter for vocab.txt only
	Whole   []string `json:"never_split"`

	found   bool                  // there is a tokenizer_config.json
	named   map[string]addedToken // by key, such as eos_token
	extra   []addedToken          // special tokens without a name
	warning settings.Warning
}

var configKeys = settings.Rules{
	Harmless: "" +
		// Where the files come from, and what they contain.
		`name_or_path is_local local_files_only backend processor_class init_inputs from_slow use_fast __type vocab_size
		tokenizer_file full_tokenizer_file special_tokens_map_file vocab_file merges_file model_input_names ` +
		// The program chooses the length of a row, and padding is masked.
		`model_max_length max_len max_length stride truncation truncation_strategy padding padding_side pad_to_multiple_of
		pad_token_type_id ` +
		// For serving/chat, and for parsing a model's answers.
		`chat_template response_schema response_template ` +
		// transformers doesn't apply these to a tokenizer.json either.
		`add_bos_token add_eos_token errors trim_offsets sp_model_kwargs spaces_between_special_tokens
		use_default_system_prompt extra_ids ` +
		// transformers cleans up decoded text only for tokenizers that gorun never generates text with.
		`clean_up_tokenization_spaces`,
	Unsupported: map[string]string{
		"split_special_tokens": "[false]", "fix_mistral_regex": "[false]",
		"clean_up_tokenization_spaces_for_bpe_even_though_it_will_corrupt_output": "[false]",
	},
}

// readConfig reads a tokenizer's settings files. Missing files are skipped.
func readConfig(path func(name string) string) (*config, error) {
	c := &config{named: make(map[string]addedToken)}
	read := func(name string, decode func(text []byte) error) error {
		text, err := os.ReadFile(path(name))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			err = decode(bom.Decode(text))
		}
		if err != nil {
			return fmt.Errorf("tokenizer %s: %w", path(name), withoutPath(err))
		}
		return nil
	}
	if err := read(configFile, c.decodeConfig); err != nil {
		return nil, err
	}
	// The older files count only where tokenizer_config.json doesn't list the added tokens itself.
	listed := c.Added != nil
	err := read(specialFile, func(text []byte) error { return c.decodeSpecial(specialFile, text, !listed, struct{}{}) })
	if err == nil && !listed {
		err = read(addedFile, c.decodeAdded)
	}
	return c, err
}

func (c *config) decodeConfig(text []byte) error {
	if err := json.Unmarshal(text, c); err != nil {
		return malformed(err)
	}
	c.found = true
	if !slices.Contains([]string{"", "left", "right"}, c.Truncation) {
		return fmt.Errorf("truncation_side is %.20q: want left or right", c.Truncation)
	}
	return c.decodeSpecial(configFile, text, true, c)
}

// decodeSpecial reads the special tokens from text, the contents of the named settings file. They replace tokens
// already read only if override is set. The last argument is a struct whose fields declare the other settings that
// the file may have. An unsupported setting is an error.
func (c *config) decodeSpecial(name string, text []byte, override bool, others any) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return malformed(err)
	}
	rules := configKeys
	for _, key := range slices.Sorted(maps.Keys(all)) {
		var one specialToken
		var list []specialToken
		named := make(map[string]specialToken)
		switch several := strings.HasSuffix(key, "_special_tokens"); {
		case strings.HasSuffix(key, "_token") && json.Unmarshal(all[key], &one) == nil:
			named[key] = one
		case several && json.Unmarshal(all[key], &list) == nil:
		case several && json.Unmarshal(all[key], &named) == nil:
		default:
			continue
		}
		rules.Harmless += " " + key
		for _, token := range list {
			c.extra = append(c.extra, addedToken(token))
		}
		for key, token := range named {
			if _, has := c.named[key]; token.Content != "" && (override || !has) {
				c.named[key] = addedToken(token)
			}
		}
	}
	found := settings.Check(text, rules, others)
	c.warning.Add(name, found)
	return found.Refusal("remove the setting, or tokenize with transformers and read the tokens with tokens.Open")
}

// decodeAdded reads added_tokens.json, which maps tokens to their IDs.
func (c *config) decodeAdded(text []byte) error {
	var ids map[string]int
	if err := json.Unmarshal(text, &ids); err != nil {
		return malformed(err)
	}
	c.Added = make(map[int]addedToken)
	special := c.special()
	for content, id := range ids {
		is := slices.ContainsFunc(special, func(a addedToken) bool { return a.Content == content })
		c.Added[id] = addedToken{Content: content, Normalized: !is, Special: is, weak: true}
	}
	return nil
}

// special returns all special tokens that the settings name.
func (c *config) special() (all []addedToken) {
	for _, key := range slices.Sorted(maps.Keys(c.named)) {
		all = append(all, c.named[key])
	}
	return append(all, c.extra...)
}

// class returns the name of the tokenizer's transformers class, without the suffix Fast.
func (c *config) class() string { return strings.TrimSuffix(c.Class, "Fast") }

// specialToken is a token that a settings file gives as a string, or as an object.
type specialToken addedToken

// UnmarshalJSON accepts a JSON string or an added-token object, and marks the token as special.
func (s *specialToken) UnmarshalJSON(text []byte) error {
	var to any = (*addedToken)(s)
	if text[0] == '"' {
		to = &s.Content
	}
	err := json.Unmarshal(text, to)
	s.Special = true
	return err
}

func malformed(err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%.80q can't be a JSON %.40s: correct it", cmp.Or(wrong.Field, "the file"), wrong.Value)
	}
	return fmt.Errorf("is not JSON (%w): download or save it again", err)
}
