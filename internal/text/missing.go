package text

import (
	"slices"
	"strings"
	"unicode"
)

// NoClass reports whether a cell's text is a missing value in a column of class labels or group keys. Only "", #N/A
// and NaN are. NA is a valid class.
func NoClass(field string) bool {
	return field == "" || field == "#N/A" || strings.EqualFold(field, "NaN")
}

// nulls lists the null markers that databases and programs write.
var nulls = []string{`\N`, "NULL", "null", "(null)", "<null>", "[NULL]", "<nil>", "<NA>", "NaT", "#NA", "#NV", "#N/D", "#N/B", "#N/A N/A"}

// Null reports whether a cell's text is a missing-value marker in every kind of column, including categorical ones.
// The function [Missing] accepts more markers, such as NA.
func Null(field string) bool {
	return NoClass(field) || slices.Contains(nulls, field) || spreadsheetError(field)
}

// spreadsheetError recognizes #DIV/0!, #VALUE!, #NAME? and their translations.
func spreadsheetError(field string) bool {
	n := len(field)
	return n > 4 && n < 16 && field[0] == '#' && (field[n-1] == '!' || field[n-1] == '?') &&
		!strings.ContainsFunc(field, func(r rune) bool { return unicode.IsLower(r) || r == ' ' })
}

// gaps lists missing-value markers that could also be categories. NA, for example, is Namibia.
var gaps = []string{"na", "n/a", "#n/a", "n.a.", "-nan", "null", "none", "nil", "missing", "undefined", "?", "-", "--", "–", "—", ".", ".."}

// Missing reports whether a field is a missing value in a column of numbers, booleans or dates.
func Missing(field string) bool {
	if field != "" && field[0]-'0' < 10 {
		return false
	}
	return Null(field) || among(gaps, field)
}
