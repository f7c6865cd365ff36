package tokens

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"
)

// splitter is a pre-tokenizer. It splits a text into words, and no token spans two words.
type splitter struct {
	cuts  []cut
	bytes bool // words are passed to the model in the byte-level alphabet
}

// cut is one pass of the pre-tokenizer, which optionally rewrites a text and splits it. It runs on each piece that
// the previous passes produced.
type cut struct {
	change func(piece string, first bool) string // optional; first is set for the first piece of the text
	scan   scanner                               // optional
	drop   class                                 // pieces that begin with such a character are left out
}

// split applies the pre-tokenizer passes in cuts to the text s, in order, and calls word for each resulting word.
// The argument first is whether s is at the start of the whole text.
func split(cuts []cut, s string, first bool, word func(string)) {
	if s == "" {
		return
	}
	if len(cuts) == 0 {
		word(s)
		return
	}
	c := cuts[0]
	if c.change != nil {
		s = c.change(s, first)
	}
	for n := len(s); s != ""; s, first = s[n:], false {
		if c.scan != nil {
			n = c.scan(s)
		}
		if class, _ := head(s); class&c.drop == 0 {
			split(cuts[1:], s[:n], first, word)
		}
	}
}

// newSplitter returns the splitter for the pre-tokenizer steps of a tokenizer.json. The argument changed is whether
// a normalizer may have changed the text before those steps run.
func newSplitter(steps []step, changed bool) (splitter, error) {
	var p splitter
	for i, s := range steps {
		var c cut
		switch s.Type {
		case "WhitespaceSplit":
			c = cut{scan: scanRuns(space, 0), drop: space}
		case "Whitespace":
			c = cut{scan: scanRuns(space|wordly, 0), drop: space}
		case "BertPreTokenizer":
			c = cut{scan: scanRuns(space, punctuation), drop: space}
		case "Digits":
			c.scan = scanRuns(digit, 0)
			if s.IndividualDigits {
				c.scan = scanRuns(0, digit)
			}
		case "Split":
			switch c.scan = patterns[s.Pattern.Regex]; {
			case c.scan == nil:
				return p, unknown("pattern of Split", s.Pattern.Regex+s.Pattern.String)
			case s.Behavior != "Isolated":
				return p, unknown("behavior of Split", s.Behavior)
			case s.Invert:
				return p, unknown("setting of Split", "invert")
			}
		case "ByteLevel":
			if i < len(steps)-1 {
				return p, unknown("pre_tokenizer after ByteLevel", steps[i+1].Type)
			}
			if or(s.AddPrefixSpace, true) {
				c.change = func(piece string, _ bool) string { return ensurePrefix(piece, " ") }
			}
			if or(s.UseRegex, true) {
				c.scan = scanGPT2
			}
			p.bytes = true
		case "Metaspace":
			sign, scheme, err := s.metaspace()
			if err != nil {
				return p, err
			}
			if scheme == "first" && changed { // which piece is first would depend on offsets in the original
				return p, unknown("prepend_scheme after a step that changes the text", scheme)
			}
			c.change = func(piece string, first bool) string {
				piece = strings.ReplaceAll(piece, " ", sign)
				if scheme == "always" || scheme == "first" && first {
					return ensurePrefix(piece, sign)
				}
				return piece
			}
			if or(s.Split, true) {
				c.scan = scanBefore(sign)
			}
		default:
			return p, unknown("pre_tokenizer", s.Type)
		}
		changed = changed || c.change != nil
		p.cuts = append(p.cuts, c)
	}
	return p, nil
}

// ensurePrefix adds prefix to s unless s already starts with it.
func ensurePrefix(s, prefix string) string {
	if strings.HasPrefix(s, prefix) {
		return s
	}
	return prefix + s
}

// metaspace returns the settings of a Metaspace step: the character that replaces a space, and the prepend scheme
// (always, first or never) that selects which pieces get it as a prefix.
func (s *step) metaspace() (sign, scheme string, err error) {
	scheme = cmp.Or(s.PrependScheme, "always")
	switch {
	case utf8.RuneCountInString(s.Replacement) != 1:
		err = fmt.Errorf("the replacement of Metaspace is %.20q: want one character", s.Replacement)
	case scheme != "always" && scheme != "first" && scheme != "never":
		err = unknown("prepend_scheme", scheme)
	case !or(s.AddPrefixSpace, true):
		scheme = "never"
	}
	return s.Replacement, scheme, err
}
