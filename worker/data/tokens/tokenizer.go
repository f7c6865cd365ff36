package tokens

import (
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// Tokenizer turns text into the tokens of a pretrained model, and back, as Hugging Face's library
// does. Any number of goroutines may use it at once.
//
//	text → added tokens → normalizer → added tokens → words → model → template → tokens
type Tokenizer struct {
	raw, normalized *finder
	normalizer      normalizer
	splitter        splitter
	cuts            []cut // the splitter's, and those that save the model time
	model           model
	single, double  template
	decoder         decoder

	vocabulary
	added   map[string]int32
	special map[string]bool
	named   map[string]int // special tokens by their keys in the settings

	keepsEnd bool // a text that is too long loses its beginning

	file       []byte
	workspaces sync.Pool
}

// Size is the number of tokens, with the added ones. A model may have room for more.
func (t *Tokenizer) Size() int { return t.size }

// ID is the number of a token, which is written as in the vocabulary: "Ġthe", "##ing", "</s>".
func (t *Tokenizer) ID(token string) (int, bool) {
	id, ok := t.added[token]
	if !ok {
		id, ok = t.ids[token]
	}
	return int(id), ok
}

// Special returns the ID of the special token that the tokenizer's folder names by a key, such as
// "eos_token" or "pad_token".
func (t *Tokenizer) Special(key string) (int, bool) {
	id, ok := t.named[key]
	return id, ok
}

// IsSpecial reports whether a token is a special one, which Decode leaves out.
func (t *Tokenizer) IsSpecial(id int) bool { return t.special[t.Token(id)] }

// Token is how the vocabulary writes a token. It is empty if there is no such token.
func (t *Tokenizer) Token(id int) string {
	if id < 0 || id >= t.size {
		return ""
	}
	return t.tokens[int32(id)]
}

// Encode is a text's tokens with the special ones that the model expects, such as [CLS] and [SEP].
func (t *Tokenizer) Encode(text string) []int { return t.single.fill(nil, t.Plain(text), nil) }

// Pair is the tokens of two texts as one input, such as a question and a passage.
func (t *Tokenizer) Pair(a, b string) []int { return t.double.fill(nil, t.Plain(a), t.Plain(b)) }

// Plain is a text's tokens, and no others. A special token that is written in the text is that
// token. Bytes that are no UTF-8 are taken for U+FFFD.
func (t *Tokenizer) Plain(text string) []int {
	if !utf8.ValidString(text) {
		text = strings.ToValidUTF8(text, "\ufffd")
	}
	w, ok := t.workspaces.Get().(*workspace)
	if !ok {
		w = &workspace{words: map[string][]int{}}
	}
	defer t.workspaces.Put(w)
	tokens := make([]int, 0, len(text)/4)
	token := func(id int32) { tokens = append(tokens, int(id)) }
	word := func(s string) { tokens = t.word(tokens, s, w) }
	t.raw.split(text, token, func(s string, outer int) {
		t.normalized.split(t.normalizer.apply(s), token, func(s string, inner int) {
			split(t.cuts, s, outer+inner == 0, word)
		})
	})
	return tokens
}

// word appends a word's tokens, and remembers them.
func (t *Tokenizer) word(to []int, word string, w *workspace) []int {
	if known, ok := w.words[word]; ok {
		return append(to, known...)
	}
	start, spelled := len(to), word
	if t.splitter.bytes {
		spelled = spell(word)
	}
	to = t.model.encode(to, spelled, w)
	if len(word) <= longestKept {
		if len(w.words) == wordsKept {
			clear(w.words)
		}
		w.words[strings.Clone(word)] = slices.Clone(to[start:])
	}
	return to
}

// A workspace keeps so many words, of so many bytes at most.
const wordsKept, longestKept = 1 << 15, 48

// workspace is the memory of one goroutine that encodes.
type workspace struct {
	words   map[string][]int
	symbols []symbol
	waiting [256]uint64
	paths   []path
}

// sized is n elements of any value: those of kept, unless they are too many to keep.
func sized[E any](kept *[]E, n int) []E {
	if n > 1<<16 {
		return make([]E, n)
	}
	*kept = slices.Grow((*kept)[:0], n)
	return (*kept)[:n]
}
