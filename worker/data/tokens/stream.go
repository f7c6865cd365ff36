package tokens

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Decode converts tokens to text. It skips special tokens and IDs that are not in the vocabulary. Invalid UTF-8
// becomes U+FFFD.
func (t *Tokenizer) Decode(tokens ...int) string {
	s := t.Stream()
	s.holdRuns = true
	var b strings.Builder
	for _, id := range tokens {
		b.WriteString(s.Add(id))
	}
	b.WriteString(s.Flush())
	return b.String()
}

// A Stream decodes tokens incrementally, as a model generates them. It is not safe for concurrent use.
//
// Its concatenated output equals the result of Decode, with one exception. If a run of byte tokens such as <0xE2>
// is invalid UTF-8, Decode replaces the whole run, but a Stream keeps the characters before the error.
type Stream struct {
	t        *Tokenizer
	begun    bool
	strips   int
	held     []byte // bytes of an incomplete character
	holdRuns bool   // byte tokens are held until their run ends
}

// Stream returns a Stream that decodes a new text. Many tokenizers drop the space before a text's first word. To
// keep that space when decoding the continuation of a prompt, first add the prompt's tokens and discard their text.
func (t *Tokenizer) Stream() *Stream { return &Stream{t: t, strips: t.decoder.strips} }

// Add decodes a token and returns the complete characters that became available, which may be none.
func (s *Stream) Add(token int) string {
	d, text := &s.t.decoder, s.t.Token(token)
	if text == "" || s.t.special[text] {
		return ""
	}
	for _, change := range d.changes {
		text = change(text, !s.begun)
	}
	s.begun = true
	switch {
	case d.bytes:
		s.held = fromAlphabet(s.held, text)
		return s.stripped(s.characters(false))
	case !d.fallback:
		return s.stripped(text)
	}
	if len(text) == len("<0x00>") && text[:3] == "<0x" && text[5] == '>' {
		if b, err := strconv.ParseUint(text[3:5], 16, 8); err == nil {
			if s.held = append(s.held, byte(b)); s.holdRuns || !utf8.FullRune(s.held) {
				return ""
			}
			text = ""
		}
	}
	return s.Flush() + s.stripped(text)
}

// Flush returns the text for any bytes that the Stream still holds. Call it after the last token. The bytes of an
// incomplete character become U+FFFD.
func (s *Stream) Flush() string {
	if s.t.decoder.bytes {
		return s.stripped(s.characters(true))
	}
	text := string(s.held)
	s.held = s.held[:0]
	if !utf8.ValidString(text) {
		text = strings.Repeat("\ufffd", len(text))
	}
	return s.stripped(text)
}

// characters decodes the Stream's buffered bytes as UTF-8 and removes them from the buffer. Unless all is set, an
// incomplete character at the end stays in the buffer. Each maximal invalid subsequence becomes one U+FFFD
// (Unicode, section 3.9).
func (s *Stream) characters(all bool) string {
	var b strings.Builder
	rest := s.held
	for len(rest) > 0 && (all || utf8.FullRune(rest)) {
		r, n := utf8.DecodeRune(rest)
		for r == utf8.RuneError && n < len(rest) && !utf8.FullRune(rest[:n+1]) {
			n++
		}
		b.WriteRune(r)
		rest = rest[n:]
	}
	s.held = append(s.held[:0], rest...)
	return b.String()
}

// stripped applies the decoder's Strip step, which removes a prefix from the start of the whole text. It returns
// piece, the next decoded fragment, without any of that prefix that is still to be removed.
func (s *Stream) stripped(piece string) string {
	for s.strips > 0 && piece != "" {
		rest, found := strings.CutPrefix(piece, s.t.decoder.strip)
		piece, s.strips = rest, s.strips-1
		if !found || s.t.decoder.strip == "" {
			s.strips = 0
		}
	}
	return piece
}

// fromAlphabet appends the bytes that a byte-level token represents. A token with characters outside the alphabet
// is appended unchanged.
func fromAlphabet(to []byte, token string) []byte {
	start := len(to)
	for _, r := range token {
		b, ok := alphabetBytes[r]
		if !ok {
			return append(to[:start], token...)
		}
		to = append(to, b)
	}
	return to
}
