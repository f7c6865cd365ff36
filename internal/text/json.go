package text

import "bytes"

// nonFinite are the words that Python's json.dumps writes, and the JSON that stands for each. No float has
// 1e999, so that it is reported as infinite.
var nonFinite = [][2]string{{"NaN", "null"}, {"Infinity", "1e999"}}

// StrictJSON returns JSON in which a bare NaN is null and a bare Infinity is a number. It returns the
// argument itself if that has neither.
func StrictJSON(loose []byte) []byte {
	if !bytes.Contains(loose, []byte("NaN")) && !bytes.Contains(loose, []byte("Infinity")) {
		return loose
	}
	var strict []byte
	copied, quoted := 0, false
	for i := 0; i < len(loose); i++ {
		switch c := loose[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case !quoted && (c == 'N' || c == 'I'):
			for _, word := range nonFinite {
				if bytes.HasPrefix(loose[i:], []byte(word[0])) {
					strict, copied = append(append(strict, loose[copied:i]...), word[1]...), i+len(word[0])
				}
			}
		}
	}
	return append(strict, loose[copied:]...)
}
