package tokens

import (
	"regexp"
	"strings"
)

// normalizer is the sequence of transformations that is applied to a text before it is split.
type normalizer []func(string) string

func (n normalizer) apply(s string) string {
	for _, change := range n {
		s = change(s)
	}
	return s
}

func newNormalizer(steps []step) (normalizer, error) {
	var n normalizer
	for _, s := range steps {
		switch s.Type {
		case "NFC", "NFD", "NFKC", "NFKD":
			n = append(n, forms[s.Type].normalize)
		case "Lowercase":
			n = append(n, lower)
		case "StripAccents":
			n = append(n, func(text string) string { return without(text, mark) })
		case "Strip":
			if s.StripLeft {
				n = append(n, func(text string) string { return strings.TrimLeftFunc(text, isSpace) })
			}
			if s.StripRight {
				n = append(n, func(text string) string { return strings.TrimRightFunc(text, isSpace) })
			}
		case "Prepend":
			n = append(n, func(text string) string {
				if text == "" {
					return ""
				}
				return s.Prepend + text
			})
		case "Replace":
			replace, err := s.replacer()
			if err != nil {
				return nil, err
			}
			n = append(n, replace)
		case "Precompiled":
			m, err := newCharsmap(s.Charsmap)
			if err != nil {
				return nil, err
			}
			n = append(n, m.normalize)
		case "BertNormalizer":
			n = append(n, s.clean)
			if or(s.StripAccents, s.Lowercase) {
				n = append(n, forms["NFD"].normalize, func(text string) string { return without(text, accent) })
			}
			if s.Lowercase {
				n = append(n, lower)
			}
		default:
			return nil, unknown("normalizer", s.Type)
		}
	}
	return n, nil
}

// clean is the first stage of BERT's normalizer. Depending on the step's settings, it drops control characters,
// turns white space into plain spaces, and puts spaces around Chinese characters.
func (s *step) clean(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for _, r := range text {
		switch c := classOf(r); {
		case s.CleanText && c&control != 0:
		case s.CleanText && c&space != 0:
			b.WriteByte(' ')
		case s.Chinese && c&han != 0:
			b.WriteByte(' ')
			b.WriteRune(r)
			b.WriteByte(' ')
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// replacer returns the function for a Replace step of a normalizer or decoder.
func (s *step) replacer() (func(string) string, error) {
	switch p := s.Pattern; {
	case p.String != "":
		return func(text string) string { return strings.ReplaceAll(text, p.String, s.Content) }, nil
	case p.Regex == " {2,}" || p.Regex == " +": // these mean the same in Go
		spaces := regexp.MustCompile(p.Regex)
		return func(text string) string { return spaces.ReplaceAllLiteralString(text, s.Content) }, nil
	}
	return nil, unknown("pattern of Replace", s.Pattern.Regex)
}
