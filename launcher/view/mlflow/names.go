package mlflow

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MLflow's length limits, in characters. Newer servers accept longer values.
const (
	maxName  = 250
	maxValue = 5000
)

// names maps metric or parameter names to unique keys that MLflow accepts. The zero value is ready to use.
type names struct {
	keys  map[string]string
	taken map[string]bool
}

func (n *names) of(name string) string {
	if key, ok := n.keys[name]; ok {
		return key
	}
	if n.keys == nil {
		n.keys, n.taken = map[string]string{}, map[string]bool{}
	}
	key := acceptable(name)
	if n.taken[key] {
		key += fmt.Sprintf("_%08x", crc32.ChecksumIEEE([]byte(name)))
	}
	n.keys[name], n.taken[key] = key, true
	return key
}

// acceptable replaces the characters that MLflow rejects in a key: most punctuation, and anything that would keep
// the key from being a plain relative path. It leaves room for a suffix.
func acceptable(name string) string {
	parts := strings.FieldsFunc(clip(name, maxName-10), func(r rune) bool { return r == '/' })
	for i, part := range parts {
		part = strings.Map(func(r rune) rune {
			if unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("-. ", r) {
				return r
			}
			return '_'
		}, part)
		if part == "." || strings.HasPrefix(part, "..") {
			part = "_" + part[1:]
		}
		parts[i] = part
	}
	return cmp.Or(strings.Join(parts, "/"), "_")
}

// clip truncates text to the given number of characters.
func clip(text string, most int) string {
	if utf8.RuneCountInString(text) <= most {
		return text
	}
	return string([]rune(text)[:most-1]) + "…"
}
