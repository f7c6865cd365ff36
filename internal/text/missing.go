package text

import (
	"slices"
	"strings"
	"unicode"
)

// NoClass reports whether a field is no class and no group. NA may be one.
func NoClass(field string) bool {
	return field == "" || field == "#N/A" || strings.EqualFold(field, "NaN")
}

// nulls are what databases and programs write for no value.
var nulls = []string{`\N`, "NULL", "null", "(null)", "<null>", "[NULL]", "<nil>", "<NA>", "NaT", "#NA", "#NV", "#N/D", "#N/B", "#N/A N/A"}

// Null reports whether a field is a missing value in any column, also in one of categories.
func Null(field string) bool {
	return NoClass(field) || slices.Contains(nulls, field) || spreadsheetError(field)
}

// spreadsheetError recognizes #DIV/0!, #VALUE!, #NAME? and their translations.
func spreadsheetError(field string) bool {
	n := len(field)
	return n > 4 && n < 16 && field[0] == '#' && (field[n-1] == '!' || field[n-1] == '?') &&
		!strings.ContainsFunc(field, func(r rune) bool { return unicode.IsLower(r) || r == ' ' })
}

// gaps are words for a missing number that could also be categories, as NA is Namibia.
var gaps = []string{"na", "n/a", "#n/a", "n.a.", "-nan", "null", "none", "nil", "missing", "undefined", "?", "-", "--", "–", "—", ".", ".."}

// Missing reports whether a field is a missing value in a column of numbers, booleans or dates.
func Missing(field string) bool {
	if field != "" && field[0]-'0' < 10 {
		return false
	}
	return Null(field) || among(gaps, field)
}
