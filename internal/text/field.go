package text

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// alike are characters that look like a space, or like nothing.
var alike = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u200b", "", "\ufeff", "")

// Clean is a field without spaces around it, in which what looks the same is the same. macOS writes
// two characters for é where others write one.
func Clean(field string) string {
	field = strings.TrimSpace(strings.TrimRight(field, "\x00"))
	for i := range len(field) {
		if field[i] >= utf8.RuneSelf {
			return strings.TrimSpace(norm.NFC.String(alike.Replace(field)))
		}
	}
	return field
}

// spaced has a space where programs write another character, which they can't have in names.
var spaced = strings.NewReplacer("_", " ")

// Find is the place of a column by its name, or by the only one that differs from it in case, spaces
// and underscores alone; -1 if there is none.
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

// Fold is the same for names that Find takes for each other.
func Fold(name string) string { return strings.ToLower(spaced.Replace(Clean(name))) }

// among says whether a field is one of some words in ASCII, in any case.
func among(words []string, field string) bool {
	for _, word := range words {
		if len(word) == len(field) && strings.EqualFold(word, field) {
			return true
		}
	}
	return false
}

// Headless says whether a table's first row is data, where names should be. Names can be numbers
// too, if these count: from 0 on, or years. Others may count by chance, as the second row tells.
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

// counting is how many fields are numbers, which is the first, and whether they are whole and go up
// by equal steps. One alone counts if it is 0 or a year.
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
