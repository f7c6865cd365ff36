package tokens

import (
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/clipperhouse/uax29/v2/graphemes"
)

// charsmap is SentencePiece's precompiled normalization table. It is a double-array trie (Aoe 1989) in the layout
// of Darts-clone, whose values are offsets of replacement strings in texts.
type charsmap struct {
	units []uint32
	texts string // each ends in a zero byte
}

// longestReplacement is the maximum length in bytes of a replacement string in a charsmap. It is far above the
// length of any Unicode replacement.
const longestReplacement = 255

func newCharsmap(file []byte) (*charsmap, error) {
	damaged := errors.New("its precompiled_charsmap is damaged: download the file again")
	if len(file) < 8 {
		return nil, damaged
	}
	size, file := uint64(binary.LittleEndian.Uint32(file)), file[4:]
	if size < 4 || size%4 != 0 || size > uint64(len(file)) {
		return nil, damaged
	}
	m := &charsmap{units: make([]uint32, size/4), texts: string(file[size:])}
	for i := range m.units {
		m.units[i] = binary.LittleEndian.Uint32(file[4*i:])
	}
	for text := range strings.SplitSeq(m.texts, "\x00") {
		if len(text) > longestReplacement || !utf8.ValidString(text) {
			return nil, damaged
		}
	}
	return m, nil
}

// find returns the replacement for the shortest prefix of s that has one.
func (m *charsmap) find(s string) (string, bool) {
	offset := func(unit uint32) uint32 { return unit >> 10 << (unit & (1 << 9) >> 6) }
	at, size := offset(m.units[0]), uint32(len(m.units))
	for i := 0; i < len(s) && s[i] != 0; i++ {
		at ^= uint32(s[i])
		if at >= size || m.units[at]&(1<<31|0xff) != uint32(s[i]) {
			break
		}
		unit := m.units[at]
		at ^= offset(unit)
		if unit&(1<<8) != 0 && at < size {
			start := m.units[at] &^ (1 << 31)
			if start >= uint32(len(m.texts)) || !utf8.RuneStart(m.texts[start]) {
				break
			}
			text, _, _ := strings.Cut(m.texts[start:], "\x00")
			return text, true
		}
	}
	return "", false
}

// normalize applies the charsmap's replacements to s. It replaces a grapheme of less than 6 bytes as a whole if it
// can, and otherwise replaces each character. That is Hugging Face's rule. SentencePiece itself uses the longest
// match.
func (m *charsmap) normalize(s string) string {
	var b strings.Builder
	b.Grow(len(s))
	for all := graphemes.FromString(s); all.Next(); {
		g := all.Value()
		if len(g) > 1 && len(g) < 6 {
			if text, ok := m.find(g); ok {
				b.WriteString(text)
				continue
			}
		}
		for i, r := range g {
			if text, ok := m.find(g[i : i+utf8.RuneLen(r)]); ok {
				b.WriteString(text)
			} else {
				b.WriteRune(r)
			}
		}
	}
	return b.String()
}
