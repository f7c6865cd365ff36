package tokens

import "strings"

// decoder is the steps that turn tokens into text. They come in this order, and each may be missing.
type decoder struct {
	changes  []func(token string, first bool) string
	fallback bool // <0x41> is a byte
	bytes    bool // tokens are written in the alphabet of bytes
	strip    string
	strips   int // so many of strip are taken from the beginning of the text
}

// stages are the places of steps in a decoder. Those of stage 0 change each token alone.
var stages = map[string]int{"ByteFallback": 1, "ByteLevel": 1, "Fuse": 2, "Strip": 3}

// tidy is what WordPiece's decoder replaces within a token and the space before it.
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

// joinPiece is a token of WordPiece as text: with a space before it, unless it continues a word.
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
