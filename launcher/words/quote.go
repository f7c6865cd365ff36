package words

import "strings"

// Quote joins words into a command line, quoting them for a POSIX shell where needed.
func Quote(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		safe := w != "" && !strings.ContainsFunc(w, func(r rune) bool {
			return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_=./:,@%+", r))
		})
		if !safe {
			w = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
		quoted[i] = w
	}
	return strings.Join(quoted, " ")
}
