package tokens

import (
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// A Tokenizer converts between text and the token IDs of a pretrained model, with the same results as Hugging
// Face's tokenizers library. It is safe for concurrent use. Encoding has these stages:
//   - match the added tokens in the raw text
//   - normalize the rest, and match the added tokens in the normalized text
//   - split the rest into words (pre-tokenization)
//   - split each word into tokens with the subword model
//   - insert special tokens, as the post-processor's template specifies
type Tokenizer struct {
	raw, normalized *finder
	normalizer      normalizer
	splitter        splitter
	cuts            []cut // the splitter's cuts, plus extra cuts that only speed up the model
	model           model
	single, double  template
	decoder         decoder

	vocabulary
	added   map[string]int32
	special map[string]bool
	named   map[string]int // special tokens by their keys in the settings

	keepsEnd bool // truncation removes the start of a text

	file       []byte
	workspaces sync.Pool
}

// Size returns the vocabulary size, including added tokens. A model's embedding table may be larger.
func (t *Tokenizer) Size() int { return t.size }

// ID returns the ID of a token, and whether it exists. The token must be spelled as in the vocabulary, such as
// "Ġthe", "##ing" or "</s>".
func (t *Tokenizer) ID(token string) (int, bool) {
	id, ok := t.added[token]
	if !ok {
		id, ok = t.ids[token]
	}
	return int(id), ok
}

// Special returns the ID of the special token that the tokenizer's settings define under a key, such as "eos_token"
// or "pad_token".
func (t *Tokenizer) Special(key string) (int, bool) {
	id, ok := t.named[key]
	return id, ok
}

// IsSpecial reports whether id is a special token, which Decode skips.
func (t *Tokenizer) IsSpecial(id int) bool { return t.special[t.Token(id)] }

// Token returns a token as it is spelled in the vocabulary, or "" if there is no such token.
func (t *Tokenizer) Token(id int) string {
	if id < 0 || id >= t.size {
		return ""
	}
	return t.tokens[int32(id)]
}

// Encode tokenizes text and adds the special tokens that the model expects, such as [CLS] and [SEP].
func (t *Tokenizer) Encode(text string) []int { return t.single.fill(nil, t.Plain(text), nil) }

// Pair encodes two texts as one input, such as a question and a passage.
func (t *Tokenizer) Pair(a, b string) []int { return t.double.fill(nil, t.Plain(a), t.Plain(b)) }

// Plain tokenizes text without adding special tokens. Special tokens that appear literally in the text are still
// recognized. Invalid UTF-8 is treated as U+FFFD.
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

// word appends the token IDs of one pre-tokenized word to the destination slice. It caches the result for short
// words in w.
func (t *Tokenizer) word(to []int, word string, w *workspace) []int {
	if known, ok := w.words[word]; ok {
		return append(to, known...)
	}
	start, spelled := len(to), word
	if t.splitter.bytes {
		spelled = toAlphabet(word)
	}
	to = t.model.encode(to, spelled, w)
	if len(word) <= maxCachedWordBytes {
		if len(w.words) == maxCachedWords {
			clear(w.words)
		}
		w.words[strings.Clone(word)] = slices.Clone(to[start:])
	}
	return to
}

// Limits on each encoding goroutine's cache of tokenized words: the number of words, and the length of a word in
// bytes.
const maxCachedWords, maxCachedWordBytes = 1 << 15, 48

// workspace is the scratch memory of one encoding goroutine.
type workspace struct {
	words   map[string][]int
	symbols []symbol
	waiting [256]uint64
	paths   []path
}

// sized returns a slice of n uninitialized elements. It uses the scratch buffer *kept, and grows that if necessary.
// If n is very large, it allocates a separate slice, so that the scratch buffer stays small.
func sized[E any](kept *[]E, n int) []E {
	if n > 1<<16 {
		return make([]E, n)
	}
	*kept = slices.Grow((*kept)[:0], n)
	return (*kept)[:n]
}
