package tokens

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Decode is the text of tokens, without special ones and ids that the vocabulary lacks. Bytes that
// make no character become U+FFFD.
func (t *Tokenizer) Decode(tokens ...int) string {
	s := t.Stream()
	s.patient = true
	var b strings.Builder
	for _, id := range tokens {
		b.WriteString(s.Add(id))
	}
	b.WriteString(s.Flush())
	return b.String()
}

// Stream decodes tokens one by one, as a model writes them. It is for one goroutine.
//
// Its pieces together are Decode's text, with one exception. Where a run of byte tokens such as
// <0xE2> has an error, Decode replaces the whole run, but a Stream keeps the characters before it.
type Stream struct {
	t       *Tokenizer
	begun   bool
	strips  int
	held    []byte // that are no whole character yet
	patient bool   // byte tokens are held until their run ends
}

// Stream begins a text. Many tokenizers drop the space before a text's first word. To continue a
// prompt, add its tokens first and discard their text.
func (t *Tokenizer) Stream() *Stream { return &Stream{t: t, strips: t.decoder.strips} }

// Add is the text that a token completes: whole characters only, and maybe none.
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
		s.held = unspell(s.held, text)
		return s.stripped(s.characters(false))
	case !d.fallback:
		return s.stripped(text)
	}
	if len(text) == len("<0x00>") && text[:3] == "<0x" && text[5] == '>' {
		if b, err := strconv.ParseUint(text[3:5], 16, 8); err == nil {
			if s.held = append(s.held, byte(b)); s.patient || !utf8.FullRune(s.held) {
				return ""
			}
			text = ""
		}
	}
	return s.Flush() + s.stripped(text)
}

// Flush ends the text: the bytes of an unfinished character become U+FFFD.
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

// characters takes the held bytes, but for an unfinished character at their end unless all is set.
// Each beginning of a character that can't go on becomes one U+FFFD (Unicode, section 3.9).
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

// stripped is a piece without what the decoder takes from the beginning of the text.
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

// unspell appends the bytes that a token stands for. One that isn't in the alphabet stands for itself.
func unspell(to []byte, token string) []byte {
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
