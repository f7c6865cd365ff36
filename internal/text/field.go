package text

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// alike replaces characters that look like a space, and removes invisible ones.
var alike = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u200b", "", "\ufeff", "")

// Clean trims a field and normalizes it, so that strings that look the same compare equal. For example, macOS
// writes é as two code points.
func Clean(field string) string {
	field = strings.TrimSpace(strings.TrimRight(field, "\x00"))
	for i := range len(field) {
		if field[i] >= utf8.RuneSelf {
			return strings.TrimSpace(norm.NFC.String(alike.Replace(field)))
		}
	}
	return field
}

// spaced replaces underscores, which programs write in place of spaces in names.
var spaced = strings.NewReplacer("_", " ")

// Find returns the index of name in names. Without an exact match, it accepts a unique match that differs only in
// case, spaces and underscores. It returns -1 if there is none.
func Find(names []string, name string) int {
	if k := slices.Index(names, name); k >= 0 {
		return k
	}
	found := -1
	name = spaced.Replace(Clean(name))
	for k, n := range names {
		if strings.EqualFold(spaced.Replace(n), name) {
			if found >= 0 {
				return -1
			}
			found = k
		}
	}
	return found
}

// Fold returns a normalized form of a column name that ignores case and treats underscores as spaces. It is equal
// for names that Find treats as equivalent.
func Fold(name string) string { return strings.ToLower(spaced.Replace(Clean(name))) }

// among reports whether field is one of the ASCII words, ignoring case.
func among(words []string, field string) bool {
	for _, word := range words {
		if len(word) == len(field) && strings.EqualFold(word, field) {
			return true
		}
	}
	return false
}

// Headless reports whether a table's first row is data instead of a header. Numbers are accepted as names if they
// form a sequence, such as indices from 0 or years. A sequence that does not start at 0 is taken as data if the
// second row is one too.
func Headless(first, second []string) bool {
	numbers, from, counts := counting(first)
	if numbers == 0 || counts && from == 0 {
		return false
	}
	if !counts {
		return true
	}
	numbers, _, counts = counting(second)
	return numbers > 0 && counts
}

// counting returns the number of numeric fields, the first of them, and whether they are integers that increase in
// equal steps. A single number qualifies if it is 0 or a year.
func counting(fields []string) (numbers, from int, counts bool) {
	counts = true
	var last, step int
	for _, f := range fields {
		if _, err := strconv.ParseFloat(f, 64); err != nil || Missing(f) {
			continue
		}
		n, err := strconv.Atoi(f)
		switch numbers++; {
		case numbers == 1:
			from = n
		case numbers == 2:
			step = n - last
		}
		counts = counts && err == nil && (numbers == 1 || step > 0 && n-last == step)
		last = n
	}
	year := from >= 1800 && from < 2200
	return numbers, from, counts && (numbers != 1 || from == 0 || year)
}
