package text

import "bytes"

// NullForNaN returns JSON with null in place of each bare NaN, which Python writes for a missing value.
func NullForNaN(text []byte) []byte {
	nan := []byte("NaN")
	if !bytes.Contains(text, nan) {
		return text
	}
	out, from, quoted := make([]byte, 0, len(text)), 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\' && quoted:
			i++
		case c == 'N' && !quoted && bytes.HasPrefix(text[i:], nan):
			out, from = append(append(out, text[from:i]...), "null"...), i+len(nan)
			i = from - 1
		}
	}
	return append(out, text[from:]...)
}
