package generate

import (
	"bytes"

	"github.com/gorun-ml/gorun/worker/data/tokens"
)

// text is what a request has written, in pieces. What may be the beginning of a stop word is held
// back until the next tokens tell.
type text struct {
	stream *tokens.Stream
	stops  [][]byte
	bytes  []byte
	ends   []int // of the pieces, whose bytes never change
}

// sure is how many bytes are in pieces.
func (t *text) sure() int {
	if len(t.ends) == 0 {
		return 0
	}
	return t.ends[len(t.ends)-1]
}

// piece is the i-th, or nil if there is none yet.
func (t *text) piece(i int) []byte {
	switch {
	case i >= len(t.ends):
		return nil
	case i == 0:
		return t.bytes[:t.ends[0]]
	}
	return t.bytes[t.ends[i-1]:t.ends[i]]
}

// add appends to the text, and reports whether a stop word has ended it. After the last addition
// nothing is held back.
func (t *text) add(more string, last bool) (stopped bool) {
	t.bytes = append(t.bytes, more...)
	open := t.bytes[t.sure():]
	n := len(open)
	for _, word := range t.stops {
		if at := bytes.Index(open, word); at >= 0 {
			n, stopped = min(n, at), true
		}
	}
	if !stopped && !last {
		n = t.harmless(open)
	}
	if n > 0 {
		t.ends = append(t.ends, t.sure()+n)
	}
	return stopped
}

// harmless is how many bytes of open come before all that could become a stop word.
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
