package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// A model appends the tokens of a word, which is UTF-8 and not empty.
type model interface {
	encode(to []int, word string, w *workspace) []int
}

// modelFile is the model in a tokenizer.json.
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

// UnmarshalJSON reads ["a", "b"], or "a b" as older files have it.
func (p *mergePair) UnmarshalJSON(file []byte) error {
	if file[0] == '[' {
		return json.Unmarshal(file, (*[2]string)(p))
	}
	var both string
	err := json.Unmarshal(file, &both)
	p[0], p[1], _ = strings.Cut(both, " ")
	return err
}

// kind is the model's type, which older files tell only by their fields.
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

// newModel is a file's model, the ids of its tokens, and the number of its entries.
func newModel(f *modelFile) (m model, ids map[string]int32, entries int, err error) {
	if len(f.Vocabulary) == 0 {
		return nil, nil, 0, errors.New("has no model with a vocab: want a tokenizer.json as transformers saves it")
	}
	switch kind := f.kind(); kind {
	case "BPE", "WordPiece":
		if err := json.Unmarshal(f.Vocabulary, &ids); err != nil {
			return nil, nil, 0, damaged(err)
		}
		if kind == "BPE" {
			m, err = newBPE(f, ids)
		} else {
			m, err = newWordPiece(f, ids)
		}
		return m, ids, len(ids), err
	case "Unigram":
		var tokens []scored
		if err := json.Unmarshal(f.Vocabulary, &tokens); err != nil {
			return nil, nil, 0, damaged(err)
		}
		ids = make(map[string]int32, len(tokens))
		for id, t := range tokens {
			ids[t.text] = int32(id)
		}
		m, err = newUnigram(f, tokens, ids)
		return m, ids, len(tokens), err
	default:
		return nil, nil, 0, unknown("model", kind)
	}
}

// byteTokens are the ids of <0x00> to <0xFF>, or none. They spell what has no token of its own.
type byteTokens [256]int32

// newByteTokens is nil for a model without byte fallback.
func newByteTokens(f *modelFile, ids map[string]int32) *byteTokens {
	if !f.ByteFallback {
		return nil
	}
	var t byteTokens
	for b := range t {
		id, ok := ids[fmt.Sprintf("<0x%02X>", b)]
		if t[b] = id; !ok {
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
