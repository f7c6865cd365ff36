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

// Clean trims a field and normalizes its Unicode, so that strings that look the same compare equal. For example, é
// may be one code point or, as macOS writes it, two.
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

// Headless reports whether a table's first row is data instead of a header. A first row with numbers is data,
// unless they are evenly spaced integers, such as column indices or years. Even then it is data if the numbers
// don't start at 0 and those of the second row are evenly spaced too.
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

// counting tests whether the numeric fields of a row are integers that increase in equal steps, like column indices
// or years. It returns how many numeric fields there are, the first one's value, and the result of the test. A
// single number passes if it is 0 or a year.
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
