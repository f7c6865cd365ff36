package tokens

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// form is a Unicode normalization form (UAX #15). Package norm supplies the data, but its results differ from
// Hugging Face's: it supports newer characters, and inserts U+034F after 30 consecutive marks.
type form struct {
	norm.Form
	decomposed norm.Form // the decomposing counterpart of Form
}

var forms = map[string]form{
	"NFC": {norm.NFC, norm.NFD}, "NFD": {norm.NFD, norm.NFD},
	"NFKC": {norm.NFKC, norm.NFKD}, "NFKD": {norm.NFKD, norm.NFKD},
}

// ordered is a character with its canonical combining class, which is 0 for a starter.
type ordered struct {
	r     rune
	order uint8
}

func (f form) normalize(s string) string {
	if f.QuickSpanString(s) == len(s) {
		return s
	}
	var b strings.Builder
	b.Grow(len(s))
	var characters []ordered
	for s != "" {
		n := 1 // an ASCII character never combines with the preceding character
		for n < len(s) && s[n] >= utf8.RuneSelf {
			n++
		}
		part := s[:n]
		s = s[n:]
		if n == 1 || f.QuickSpanString(part) == n {
			b.WriteString(part)
			continue
		}
		characters = f.decompose(characters[:0], part)
		if f.Form != f.decomposed {
			characters = compose(characters)
		}
		for _, c := range characters {
			b.WriteRune(c.r)
		}
	}
	return b.String()
}

// decompose appends the decomposition of s, with marks in canonical order.
func (f form) decompose(to []ordered, s string) []ordered {
	for _, r := range s {
		if classOf(r)&unstable == 0 {
			to = append(to, ordered{r, 0})
			continue
		}
		parts := f.decomposed.String(string(r))
		for i, part := range parts {
			to = append(to, ordered{part, f.PropertiesString(parts[i:]).CCC()})
		}
	}
	for i := 0; i < len(to); i++ {
		start := i
		for i < len(to) && to[i].order != 0 {
			i++
		}
		slices.SortStableFunc(to[start:i], func(a, b ordered) int { return cmp.Compare(a.order, b.order) })
	}
	return to
}

// compose applies Unicode's canonical composition (UAX #15) in place. It merges each base character with the
// following characters that can combine with it, such as accents, unless a character in between blocks them.
func compose(characters []ordered) []ordered {
	out, starter := characters[:0], -1
	for _, c := range characters {
		if last := len(out) - 1; starter >= 0 && (last == starter || out[last].order < c.order) {
			if r, ok := composite(out[starter].r, c.r); ok {
				out[starter].r = r
				continue
			}
		}
		if c.order == 0 {
			starter = len(out)
		}
		out = append(out, c)
	}
	return out
}

// composite returns the composed character for a and b, if there is one.
func composite(a, b rune) (rune, bool) {
	if norm.NFC.PropertiesString(string(b)).BoundaryBefore() {
		return 0, false
	}
	both := norm.NFC.String(string(a) + string(b))
	r, size := utf8.DecodeRuneInString(both)
	return r, size == len(both) && classOf(r)&unstable != 0
}
