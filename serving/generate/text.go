package generate

import (
	"bytes"
	"slices"

	"github.com/gorun-ml/gorun/worker/data/tokens"
)

// text is a request's generated text, divided into the pieces that are streamed to the caller. A suffix that could
// be the start of a stop word is held back until later tokens resolve it.
type text struct {
	tokenizer *tokens.Tokenizer
	stream    *tokens.Stream
	stops     [][]byte
	bytes     []byte
	ends      []int    // end offsets of the pieces, whose bytes never change
	hidden    [][2]int // byte ranges of held-back special tokens, spelled out to match stop words
}

// committed returns the length in bytes of the text that is final and can be streamed. It excludes any suffix that
// is held back as a possible stop word.
func (t *text) committed() int {
	if len(t.ends) == 0 {
		return 0
	}
	return t.ends[len(t.ends)-1]
}

// piece returns the i-th streamed piece of the generated text, or nil if it does not exist yet.
func (t *text) piece(i int) []byte {
	switch {
	case i >= len(t.ends):
		return nil
	case i == 0:
		return t.bytes[:t.ends[0]]
	}
	return t.bytes[t.ends[i-1]:t.ends[i]]
}

// addToken decodes a generated token, appends its text, and reports whether a stop word ended the text. A special
// token normally adds no text, but a stop word may contain its name. In that case the name is appended temporarily,
// so that the stop word can match. It is removed again before the text is streamed (see unhide).
func (t *text) addToken(token int) (stopped bool) {
	more := t.stream.Add(token)
	if more != "" || len(t.stops) == 0 {
		return t.add(more, false)
	}
	name := t.tokenizer.Token(token)
	if name == "" || !t.tokenizer.IsSpecial(token) || !slices.ContainsFunc(t.stops, func(word []byte) bool { return bytes.Contains(word, []byte(name)) }) {
		return false
	}
	t.bytes = append(t.bytes, t.stream.Flush()...)
	t.hidden = append(t.hidden, [2]int{len(t.bytes), len(t.bytes) + len(name)})
	return t.add(name, false)
}

// unhide deletes the names of special tokens that addToken inserted temporarily to match stop words. It deletes
// only those that begin before the given byte offset, and returns that offset adjusted for the deleted bytes.
func (t *text) unhide(end int) int {
	for len(t.hidden) > 0 && t.hidden[0][0] < end {
		from, to := t.hidden[0][0], t.hidden[0][1]
		t.bytes, t.hidden = slices.Delete(t.bytes, from, to), t.hidden[1:]
		for i := range t.hidden {
			t.hidden[i][0] -= to - from
			t.hidden[i][1] -= to - from
		}
		end = max(end-(to-from), from)
	}
	return end
}

// add appends a string to the generated text and reports whether a stop word ended the text. A suffix that could
// begin a stop word is held back, unless last is true.
func (t *text) add(more string, last bool) (stopped bool) {
	t.bytes = append(t.bytes, more...)
	open := t.bytes[t.committed():]
	n := len(open)
	for _, word := range t.stops {
		if at := bytes.Index(open, word); at >= 0 {
			n, stopped = min(n, at), true
		}
	}
	if !stopped && !last {
		n = t.harmless(open)
	}
	if end := t.unhide(t.committed() + n); end > t.committed() {
		t.ends = append(t.ends, end)
	}
	return stopped
}

// harmless returns how many leading bytes of open, the text not yet streamed, cannot be the start of a stop word
// and so are safe to stream.
func (t *text) harmless(open []byte) int {
	for at := range open {
		for _, word := range t.stops {
			if bytes.HasPrefix(word, open[at:]) {
				return at
			}
		}
	}
	return len(open)
}
