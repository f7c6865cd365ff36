package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// A model is a subword tokenization algorithm: BPE, WordPiece or Unigram. Its encode method appends the token IDs
// of a word, which must be non-empty UTF-8.
type model interface {
	encode(to []int, word string, w *workspace) []int
}

// modelFile is the "model" section of a tokenizer.json: the algorithm, its vocabulary and its settings.
type modelFile struct {
	Type         string          `json:"type"`
	Vocabulary   json.RawMessage `json:"vocab"`
	Merges       []mergePair     `json:"merges"`
	Unknown      *string         `json:"unk_token"`
	UnknownID    *int            `json:"unk_id"`
	Prefix       *string         `json:"continuing_subword_prefix"`
	Suffix       string          `json:"end_of_word_suffix"`
	LongestWord  *int            `json:"max_input_chars_per_word"`
	Dropout      float64         `json:"dropout"`
	FuseUnknown  bool            `json:"fuse_unk"`
	ByteFallback bool            `json:"byte_fallback"`
	IgnoreMerges bool            `json:"ignore_merges"`
}

// mergePair is two tokens that BPE merges.
type mergePair [2]string

// UnmarshalJSON accepts a BPE merge written as ["a", "b"], or as "a b" in older files.
func (p *mergePair) UnmarshalJSON(file []byte) error {
	if file[0] == '[' {
		return json.Unmarshal(file, (*[2]string)(p))
	}
	var both string
	err := json.Unmarshal(file, &both)
	p[0], p[1], _ = strings.Cut(both, " ")
	return err
}

// kind returns the model's type. For older files, which omit it, the type is inferred from the fields.
func (f *modelFile) kind() string {
	switch {
	case f.Type != "":
		return f.Type
	case f.Merges != nil:
		return "BPE"
	case f.LongestWord != nil:
		return "WordPiece"
	case f.Vocabulary[0] == '[':
		return "Unigram"
	}
	return "WordLevel"
}

// vocabulary maps tokens to IDs and back. A Unigram model may list a token twice, in which case the later ID is
// used.
type vocabulary struct {
	ids    map[string]int32
	tokens map[int32]string
	size   int
}

func (v *vocabulary) add(token string, id int32) error {
	if id < 0 || id >= exact {
		return fmt.Errorf("the token %.40q has the id %d: want 0 to %d", token, id, exact-1)
	}
	if _, taken := v.tokens[id]; taken {
		return fmt.Errorf("two tokens have the id %d: save the tokenizer again", id)
	}
	v.tokens[id], v.size = token, max(v.size, int(id)+1)
	return nil
}

// newModel returns the subword model that f describes, and stores its vocabulary in v.
func newModel(f *modelFile, v *vocabulary) (model, error) {
	if len(f.Vocabulary) == 0 {
		return nil, errors.New("has no model with a vocab: want a tokenizer.json as transformers saves it")
	}
	v.ids, v.tokens = map[string]int32{}, map[int32]string{}
	switch kind := f.kind(); kind {
	case "BPE", "WordPiece":
		if err := json.Unmarshal(f.Vocabulary, &v.ids); err != nil {
			return nil, damaged(err)
		}
		for token, id := range v.ids {
			if err := v.add(token, id); err != nil {
				return nil, err
			}
		}
		if kind == "BPE" {
			return newBPE(f, v.ids)
		}
		return newWordPiece(f, v.ids)
	case "Unigram":
		var tokens []scored
		if err := json.Unmarshal(f.Vocabulary, &tokens); err != nil {
			return nil, damaged(err)
		}
		for id, t := range tokens {
			v.ids[t.text] = int32(id)
			if err := v.add(t.text, int32(id)); err != nil {
				return nil, err
			}
		}
		return newUnigram(f, tokens, v.ids)
	default:
		return nil, unknown("model", kind)
	}
}

// byteTokens holds the IDs of the byte fallback tokens <0x00> to <0xFF>, which encode text that has no other token.
// The entry for a token that the vocabulary lacks is -1 (the constant none).
type byteTokens [256]int32

// newByteTokens looks up the byte fallback tokens in the vocabulary ids. It returns nil for a model without byte
// fallback.
func newByteTokens(f *modelFile, ids map[string]int32) *byteTokens {
	if !f.ByteFallback {
		return nil
	}
	var t byteTokens
	for b := range t {
		id, ok := ids[fmt.Sprintf("<0x%02X>", b)]
		t[b] = id
		if !ok {
			t[b] = none
		}
	}
	return &t
}

func (t *byteTokens) has(s string) bool {
	for i := 0; t != nil && i < len(s); i++ {
		if t[s[i]] == none {
			return false
		}
	}
	return t != nil
}

func (t *byteTokens) encode(to []int, s string) []int {
	for i := range len(s) {
		to = append(to, int(t[s[i]]))
	}
	return to
}
