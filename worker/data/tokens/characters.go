package tokens

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// class is a bit set of the character classes that Hugging Face's tokenizers use.
type class uint16

const (
	letter      class = 1 << iota // \p{L} in patterns
	number                        // \p{N} in patterns
	space                         // \s
	punctuation                   // with all of ASCII's symbols
	digit                         // for the step Digits
	wordly                        // \w
	control                       // BERT drops it
	han                           // BERT treats it as a separate word
	accent                        // BERT strips it
	mark                          // the step StripAccents strips it
	unstable                      // a normal form may decompose or move it

	classBits = iota
)

// common is a lookup table of the character classes of all code points below U+10000.
var common = func() *[1 << 16]class {
	var table [1 << 16]class
	k := 0
	for r := range table {
		if int(runs[k+1]>>classBits) == r {
			k++
		}
		table[r] = class(runs[k] & (1<<classBits - 1))
	}
	return &table
}()

func classOf(r rune) class {
	if int(r) < len(common) {
		return common[r]
	}
	k, _ := slices.BinarySearch(runs[:], uint32(r+1)<<classBits)
	return class(runs[k-1] & (1<<classBits - 1))
}

// head returns the class and byte length of the first character of s, or zeros if s is empty.
func head(s string) (class, int) {
	if s == "" {
		return 0, 0
	}
	r, size := utf8.DecodeRuneInString(s)
	return classOf(r), size
}

// while returns the end of the run of characters, starting at offset at, whose classes satisfy class&mask == want.
func while(s string, at int, mask, want class) int {
	for i, r := range s[at:] {
		if classOf(r)&mask != want {
			return at + i
		}
	}
	return len(s)
}

func isSpace(r rune) bool { return classOf(r)&space != 0 }

// without returns s with all characters of class c removed.
func without(s string, c class) string {
	return strings.Map(func(r rune) rune {
		if classOf(r)&c != 0 {
			return -1
		}
		return r
	}, s)
}

// lower converts each character to lower case, independently of its context.
func lower(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 0x1c00 { // all upper-case letters in newCases are above this
			if small, ok := newCases[r]; ok {
				return small
			}
		}
		return unicode.ToLower(r)
	}, strings.ReplaceAll(s, "İ", "i\u0307"))
}

// alphabet maps each byte to the printable character that represents it in byte-level vocabularies. Printable
// Latin-1 characters represent themselves, and the remaining bytes are numbered from U+0100.
var alphabet, alphabetBytes = func() (characters [256]rune, bytes map[rune]byte) {
	bytes = map[rune]byte{}
	next := rune(0x100)
	for b := range rune(256) {
		characters[b] = b
		if b <= ' ' || b >= 0x7f && b <= 0xa0 || b == 0xad {
			characters[b] = next
			next++
		}
		bytes[characters[b]] = byte(b)
	}
	return characters, bytes
}()

// toAlphabet encodes the bytes of s in the byte-level alphabet.
func toAlphabet(s string) string {
	var b strings.Builder
	b.Grow(2 * len(s))
	for i := range len(s) {
		b.WriteRune(alphabet[s[i]])
	}
	return b.String()
}
