package tokens

import (
	"strings"
	"unicode/utf8"
)

// A scanner is a pre-tokenization rule. Given a non-empty text, it returns the length in bytes of the first piece
// to split off.
type scanner func(s string) int

// patterns maps the supported pre-tokenizer regular expressions to hand-written scanners. The expressions use
// lookahead, which package regexp lacks.
var patterns = map[string]scanner{
	`'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+`: scanGPT2,

	`(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`: scanLlama(3),

	`(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`: scanLlama(1),
}

// kinds is the set of character classes that the pre-tokenizer patterns distinguish. A character is in at most one.
const kinds = letter | number | space

func scanGPT2(s string) int {
	if n := contraction(s, false); n > 0 {
		return n
	}
	at := 0
	if s[0] == ' ' && len(s) > 1 {
		at = 1
	}
	if c, _ := head(s[at:]); c&space == 0 {
		return while(s, at, kinds, c&kinds)
	}
	return spaces(s, while(s, 0, space, space))
}

// scanLlama returns the scanner for the patterns of Llama 3, which groups up to 3 digits, and Qwen, which groups 1.
func scanLlama(digits int) scanner {
	return func(s string) int {
		if n := contraction(s, true); n > 0 {
			return n
		}
		c, at := head(s)
		next, size := head(s[at:])
		switch {
		case c&number != 0:
			for k := 1; k < digits && next&number != 0; k++ {
				at += size
				next, size = head(s[at:])
			}
			return at
		case c&letter != 0, next&letter != 0 && s[0] != '\r' && s[0] != '\n':
			return while(s, at, letter, letter)
		case c&space == 0, s[0] == ' ' && size > 0 && next&kinds == 0:
			return len(s) - len(strings.TrimLeft(s[while(s, at, kinds, 0):], "\r\n"))
		}
		end := while(s, 0, space, space)
		if line := strings.LastIndexAny(s[:end], "\r\n"); line >= 0 {
			return line + 1
		}
		return spaces(s, end)
	}
}

// contraction returns the length of 's, 't, 're, 've, 'm, 'll or 'd at the start of s, or 0.
func contraction(s string, anyCase bool) int {
	if s[0] != '\'' {
		return 0
	}
	for _, c := range [...]string{"'s", "'t", "'re", "'ve", "'m", "'ll", "'d"} {
		if len(s) >= len(c) && (s[:len(c)] == c || anyCase && strings.EqualFold(s[:len(c)], c)) {
			return len(c)
		}
	}
	if anyCase && strings.HasPrefix(s, "'ſ") { // long s folds to s, and takes two bytes
		return len("'ſ")
	}
	return 0
}

// spaces returns the length of the match of \s+(?!\S)|\s+ at the start of s, where s[:end] is the leading white
// space. If a word follows several spaces, the last space is left for that word.
func spaces(s string, end int) int {
	if _, last := utf8.DecodeLastRuneInString(s[:end]); end < len(s) && last < end {
		return end - last
	}
	return end
}

// scanRuns returns a scanner that splits a text between adjacent characters that differ in any of the character
// classes in mask. A character that is in one of the classes of the argument alone always becomes a separate piece.
func scanRuns(mask, alone class) scanner {
	return func(s string) int {
		c, size := head(s)
		if c&alone != 0 {
			return size
		}
		return while(s, size, mask|alone, c&mask)
	}
}

// scanBefore returns a scanner that splits a text before each occurrence of sign.
func scanBefore(sign string) scanner {
	return func(s string) int {
		if i := strings.Index(s[1:], sign); i >= 0 {
			return 1 + i
		}
		return len(s)
	}
}

// scanBeforeRuns returns a scanner that splits a text before each run of consecutive occurrences of sign.
func scanBeforeRuns(sign string) scanner {
	return func(s string) int {
		rest := strings.TrimLeft(s, sign)
		if i := strings.Index(rest, sign); i >= 0 {
			return len(s) - len(rest) + i
		}
		return len(s)
	}
}
