package tokens

import "strings"

// decoder holds the steps that turn tokens into text. They run in the order of the fields, and each is optional.
type decoder struct {
	changes  []func(token string, first bool) string
	fallback bool // <0x41> is a byte
	bytes    bool // tokens use the byte-level alphabet
	strip    string
	strips   int // maximum number of times that strip is removed from the start of the text
}

// stages gives the order in which step types must appear in the decoder of a tokenizer.json, lowest number first.
// Types that are not listed count as 0 and so come first. They transform each token independently.
var stages = map[string]int{"ByteFallback": 1, "ByteLevel": 1, "Fuse": 2, "Strip": 3}

// tidy lists the cleanups that the WordPiece decoder applies to a token and its leading space.
var tidy = [][2]string{
	{" .", "."},
	{" ?", "?"},
	{" !", "!"},
	{" ,", ","},
	{" ' ", "'"},
	{" n't", "n't"},
	{" 'm", "'m"},
	{" do not", " don't"},
	{" 's", "'s"},
	{" 've", "'ve"},
	{" 're", "'re"},
}

func newDecoder(file *step) (decoder, error) {
	var d decoder
	if file == nil {
		d.changes = append(d.changes, func(token string, first bool) string {
			if first {
				return token
			}
			return " " + token
		})
	}
	last, fused := "", false
	for _, s := range file.flat() {
		if stages[last] > 0 && stages[s.Type] <= stages[last] {
			return d, unknown("decoder after "+last, s.Type)
		}
		switch last = s.Type; s.Type {
		case "Replace":
			replace, err := s.replacer()
			if err != nil {
				return d, err
			}
			d.changes = append(d.changes, func(token string, _ bool) string { return replace(token) })
		case "Metaspace":
			sign, scheme, err := s.metaspace()
			if err != nil {
				return d, err
			}
			d.changes = append(d.changes, func(token string, first bool) string {
				if first && scheme != "never" {
					return strings.ReplaceAll(token, sign, "")
				}
				return strings.ReplaceAll(token, sign, " ")
			})
		case "WordPiece":
			d.changes = append(d.changes, s.joinPiece)
		case "ByteFallback":
			d.fallback = true
		case "ByteLevel":
			d.bytes, fused = true, true
		case "Fuse":
			fused = true
		case "Strip":
			if !fused || s.Stop != 0 {
				return d, unknown("decoder that strips each token or the text's end", s.Type)
			}
			d.strip, d.strips = s.Content, s.Start
		default:
			return d, unknown("decoder", s.Type)
		}
	}
	return d, nil
}

// joinPiece converts a WordPiece token to text. It adds a leading space unless the token continues a word.
func (s *step) joinPiece(token string, first bool) string {
	if !first {
		var within bool
		if token, within = strings.CutPrefix(token, s.Prefix); !within {
			token = " " + token
		}
	}
	if s.Cleanup {
		for _, t := range tidy {
			token = strings.ReplaceAll(token, t[0], t[1])
		}
	}
	return token
}
