package tokens

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/internal/ml/settings"
)

// object is a JSON object in a tokenizer.json.
type object = map[string]any

// tokenizer parses a tokenizer.json and applies the overrides from its settings files, such as
// tokenizer_config.json. The changes are written into the tokenizer's JSON, so that a bundle, which contains only
// that file, tokenizes identically.
func (c *config) tokenizer(file []byte) (*Tokenizer, error) {
	t, f, err := parse(file)
	if err != nil {
		return nil, err
	}
	c.warning.Add("tokenizer.json", settings.Check(file, fileKeys, f))
	var parts map[string]json.RawMessage
	if err := json.Unmarshal(file, &parts); err != nil {
		return nil, damaged(err)
	}
	changed := c.steps(f, parts)
	if added := c.addedTokens(t, f.Added); !slices.Equal(added, f.Added) {
		changed["added_tokens"] = added
	}
	if left := c.Truncation == "left"; c.Truncation != "" && left != t.keepsEnd {
		direction := map[bool]string{true: "Left", false: "Right"}[left]
		changed["truncation"] = object{"direction": direction, "max_length": exact, "strategy": "LongestFirst", "stride": 0}
	}
	if len(changed) > 0 {
		for key, part := range changed {
			parts[key], _ = json.Marshal(part) // plain values can't fail
		}
		file, _ = json.Marshal(parts) // the parts were just decoded or encoded, so this can't fail
		if t, _, err = parse(file); err != nil {
			return nil, err
		}
	}
	t.named = make(map[string]int)
	var padding struct {
		Token string `json:"pad_token"`
	}
	_ = json.Unmarshal(parts["padding"], &padding) // most files have none
	if id, ok := t.ID(padding.Token); ok && padding.Token != "" {
		t.named["pad_token"] = id // unless the settings name one
	}
	for key, token := range c.named {
		if id, ok := t.ID(token.Content); ok {
			t.named[key] = id
		}
	}
	return t, c.verify(t, f)
}

// generic reports whether the settings name a generic transformers tokenizer class, which uses the pipeline of
// tokenizer.json unchanged. Model-specific classes build the pipeline from the settings instead.
func (c *config) generic() bool {
	return c.class() == "PreTrainedTokenizer" || c.class() == "TokenizersBackend"
}

// steps returns replacements for the sections of tokenizer.json that the settings override, keyed by section name,
// such as "normalizer". parts holds the file's original sections.
func (c *config) steps(f *tokenizerFile, parts map[string]json.RawMessage) object {
	changed := object{}
	if c.generic() {
		return changed
	}
	// set assigns value to key in every step of type kind within one section of tokenizer.json, such as
	// "normalizer".
	set := func(part, kind, key string, value any) {
		root, ok := changed[part]
		if !ok {
			_ = json.Unmarshal(parts[part], &root) // an absent part stays nil
		}
		if setInSteps(root, kind, key, value) {
			changed[part] = root
		}
	}
	for key, value := range map[string]*bool{"lowercase": c.Lower, "handle_chinese_chars": c.Chinese, "strip_accents": c.Accents} {
		if value != nil {
			set("normalizer", "BertNormalizer", key, *value)
		}
	}
	hasBERT := slices.ContainsFunc(f.Normalizer.flat(), func(s step) bool { return s.Type == "BertNormalizer" })
	switch {
	case c.namesBERT() && !hasBERT && c.Lower != nil && f.Model.kind() == "WordPiece":
		changed["normalizer"] = c.bertNormalizer()
	case c.class() == "LlamaTokenizer" && f.Model.ByteFallback && (c.Legacy != nil || c.PrefixSpace != nil):
		scheme, strip := "first", 1
		if !or(c.PrefixSpace, true) {
			scheme, strip = "never", 0
		} else if or(c.Legacy, false) {
			scheme = "always"
		}
		changed["normalizer"] = nil
		changed["pre_tokenizer"] = object{"type": "Metaspace", "replacement": "▁", "prepend_scheme": scheme, "split": false}
		changed["decoder"] = object{"type": "Sequence", "decoders": []object{
			{"type": "Replace", "pattern": object{"String": "▁"}, "content": " "},
			{"type": "ByteFallback"},
			{"type": "Fuse"},
			{"type": "Strip", "content": " ", "start": strip, "stop": 0},
		}}
	case c.PrefixSpace != nil:
		set("pre_tokenizer", "ByteLevel", "add_prefix_space", *c.PrefixSpace)
		if !*c.PrefixSpace && c.class() == "XLMRobertaTokenizer" {
			set("pre_tokenizer", "Metaspace", "prepend_scheme", "never")
			set("decoder", "Metaspace", "prepend_scheme", "never")
		}
	}
	return changed
}

// setInSteps sets key to value in every tokenizer.json step of type kind under the JSON value node, including those
// nested in a Sequence. It reports whether any step changed.
func setInSteps(node any, kind, key string, value any) (changed bool) {
	var children []any
	switch node := node.(type) {
	case []any:
		children = node
	case object:
		if node["type"] == kind {
			before, _ := json.Marshal(node[key])
			after, _ := json.Marshal(value)
			node[key] = value
			return !bytes.Equal(before, after)
		}
		children = slices.Collect(maps.Values(node))
	}
	for _, child := range children {
		changed = setInSteps(child, kind, key, value) || changed
	}
	return changed
}

// addedTokens returns the added tokens of tokenizer.json, merged with the added tokens from the settings.
func (c *config) addedTokens(t *Tokenizer, own []addedToken) []addedToken {
	all, places := slices.Clone(own), make(map[string]int)
	for i, a := range all {
		places[a.Content] = i
	}
	for _, id := range slices.Sorted(maps.Keys(c.Added)) {
		a := c.Added[id]
		a.ID = int32(id)
		if i, ok := places[a.Content]; !ok {
			places[a.Content], all = len(all), append(all, a)
		} else if !a.weak {
			all[i] = a
		}
	}
	var absent []string
	for _, a := range c.special() {
		if _, ok := places[a.Content]; ok {
			continue
		}
		id, ok := t.ID(a.Content)
		if !ok { // the model was not trained with it
			absent = append(absent, a.Content)
			continue
		}
		a.ID = int32(id)
		places[a.Content], all = len(all), append(all, a)
	}
	slices.Sort(absent)
	c.warning.List("special tokens that are not in the vocabulary", slices.Compact(absent))
	return all
}

// verify returns an error for settings that contradict the tokenizer and can't be applied.
func (c *config) verify(t *Tokenizer, f *tokenizerFile) error {
	const remedy = "make the tokenizer's files agree, or save them again with transformers"
	for _, id := range slices.Sorted(maps.Keys(c.Added)) {
		a, source := c.Added[id], "added_tokens_decoder in "+configFile
		if a.weak {
			source = addedFile
		}
		if got, _ := t.ID(a.Content); got != id && a.Content != "" {
			return fmt.Errorf("%s gives the token %.40q the ID %d, but here it gets %d: %s", source, a.Content, id, got, remedy)
		}
	}
	if c.generic() || f.Model.kind() != "WordPiece" || f.PostProcessor == nil {
		return nil
	}
	used := t.Encode("")
	if id, ok := t.ID(or(f.Model.Unknown, "[UNK]")); ok {
		used = append(used, id)
	}
	for _, key := range []string{"cls_token", "sep_token", "unk_token"} {
		if id, ok := t.named[key]; ok && !slices.Contains(used, id) {
			return fmt.Errorf("%s is %.40q, but this file uses another: %s", key, t.Token(id), remedy)
		}
	}
	return nil
}
