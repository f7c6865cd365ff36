package tokens

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/worker/data"
)

// A Vocabulary is a character-level vocabulary. IDs are assigned in code point order.
type Vocabulary struct {
	characters []rune
	numbers    map[rune]int
}

// NewVocabulary returns the vocabulary of the distinct characters in text.
func NewVocabulary(text string) *Vocabulary {
	v := &Vocabulary{numbers: map[rune]int{}}
	for _, r := range text {
		if _, known := v.numbers[r]; !known {
			v.numbers[r] = 0
			v.characters = append(v.characters, r)
		}
	}
	slices.Sort(v.characters)
	for i, r := range v.characters {
		v.numbers[r] = i
	}
	return v
}

// Size returns the number of distinct tokens.
func (v *Vocabulary) Size() int { return len(v.characters) }

// Tokens returns the characters, in ID order.
func (v *Vocabulary) Tokens() []string { return strings.Split(string(v.characters), "") }

// Encode returns the token IDs of text. It returns an error if a character is not in the vocabulary.
func (v *Vocabulary) Encode(text string) ([]int, error) {
	var tokens []int
	for at, r := range text {
		n, known := v.numbers[r]
		if !known {
			return nil, fmt.Errorf("byte %d: the vocabulary of %d characters does not have %q", at, v.Size(), r)
		}
		tokens = append(tokens, n)
	}
	return tokens, nil
}

// Decode converts token IDs to text. Unknown IDs become U+FFFD.
func (v *Vocabulary) Decode(tokens ...int) string {
	var b strings.Builder
	for _, t := range tokens {
		if t < 0 || t >= v.Size() {
			b.WriteRune(utf8.RuneError)
			continue
		}
		b.WriteRune(v.characters[t])
	}
	return b.String()
}

// Text reads a UTF-8 file and tokenizes it with one token per character.
func Text(path string) (*data.Array, *Vocabulary, error) {
	text, err := readFile(path)
	if err != nil {
		var p *os.PathError
		if errors.As(err, &p) {
			err = p.Err
		}
		return nil, nil, fmt.Errorf("data file %s: %w", path, err)
	}
	a, v, err := Characters(text)
	if err != nil {
		return nil, nil, fmt.Errorf("data file %s: %w", path, err)
	}
	a.Name = "data file " + path
	return a, v, nil
}

// Characters tokenizes UTF-8 text with one token per character.
func Characters(text []byte) (*data.Array, *Vocabulary, error) {
	if len(text) == 0 {
		return nil, nil, errors.New("contains no text")
	}
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return nil, nil, fmt.Errorf("byte %d is not valid UTF-8: convert the text, or read it byte by byte", at)
		}
		at += size
	}
	v := NewVocabulary(string(text))
	a := &data.Array{Kind: data.Uint32}
	switch {
	case v.Size() <= math.MaxUint8+1:
		a.Kind = data.Uint8
	case v.Size() <= math.MaxUint16+1:
		a.Kind = data.Uint16
	}
	n := 0
	for _, r := range string(text) {
		switch t := v.numbers[r]; a.Kind {
		case data.Uint8:
			a.Bytes = append(a.Bytes, byte(t))
		case data.Uint16:
			a.Bytes = binary.LittleEndian.AppendUint16(a.Bytes, uint16(t))
		default:
			a.Bytes = binary.LittleEndian.AppendUint32(a.Bytes, uint32(t))
		}
		n++
	}
	a.Shape = []int{n}
	return a, v, nil
}
