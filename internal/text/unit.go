package text

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// currencies are the common codes and abbreviations. Symbols are recognized by their Unicode category.
var currencies = strings.Fields(`USD EUR GBP JPY CHF CAD AUD NZD CNY RMB HKD SGD TWD KRW INR IDR THB VND MYR PHP SEK NOK DKK
	PLN CZK HUF RON RUB UAH TRY ILS AED SAR ZAR NGN KES EGP BRL MXN ARS CLP COP kr kr. zł Kč Ft Fr. Rs Rs. Rp 円 元 원`)

// measures lists the units of measurement that may follow a number. A one-letter unit needs a space before it,
// because cells such as 3A and 5m are more often labels than quantities.
var measures = strings.Fields(`% ‰ ° °C °F ℃ mg g kg t lb lbs oz mm cm m km in ft mi m² m2 m³ m3 sqft ml mL l L ms s sec min h
	km/h m/s mph W kW MW kWh MWh V Hz kHz MHz GHz Pa hPa kPa bar kB KB MB GB TB kcal`)

// Currency reports whether a unit is money: $, €, US$ or CHF.
func Currency(unit string) bool {
	symbol := strings.TrimFunc(unit, func(r rune) bool { return r >= 'A' && r <= 'Z' })
	r, size := utf8.DecodeRuneInString(symbol)
	return size == len(symbol) && len(unit)-size <= 3 && unicode.Is(unicode.Sc, r) || slices.Contains(currencies, unit)
}

// PointCurrency reports whether a unit is a currency that is usually written with a decimal point.
func PointCurrency(unit string) bool {
	return slices.Contains([]string{"$", "US$", "£", "¥", "₹"}, unit)
}

// Percentage reports whether a unit is % or ‰. In a column with such a unit, a number without it is ambiguous: 0.45
// could mean 45% or 0.45%.
func Percentage(unit string) bool { return unit == "%" || unit == "‰" }

// stripUnit splits a field into an unsigned number, its sign and its unit. In accounting formats, a negative number
// is in parentheses or has a trailing minus. The unit may be on either side of the sign.
func stripUnit(field string) (body string, negative bool, unit string, ok bool) {
	if len(field) <= len("+infinity") && among([]string{"inf", "infinity", "∞"}, strings.TrimLeft(field, "+-")) {
		return "inf", field[0] == '-', "", true
	}
	first, last := strings.IndexAny(field, "0123456789"), strings.LastIndexAny(field, "0123456789")
	if first < 0 { // accountants write zero as a dash beside the currency
		unit = strings.Trim(field, "- ")
		return "0", false, unit, strings.Count(field, "-") == 1 && Currency(unit)
	}
	if first > 0 && (field[first-1] == '.' || field[first-1] == ',') && !slices.Contains(currencies, field[:first]) {
		first--
	}
	last++
	if last < len(field) && field[last] == '.' {
		last++
	}
	if first == 0 && last == len(field) {
		return field, false, "", true
	}
	const signs = "+-() "
	before, after := field[:first], field[last:]
	prefix, suffix := strings.Trim(before, signs), strings.Trim(after, signs)
	switch {
	case suffix == "" && (prefix == "" || prefix == "%" || Currency(prefix)):
	case prefix == "" && Currency(suffix):
	case prefix == "" && slices.Contains(measures, suffix) && (len(suffix) > 1 || suffix == "%" || after[0] == ' '):
	default:
		return "", false, "", false
	}
	before = strings.ReplaceAll(strings.Replace(before, prefix, "", 1), " ", "")
	after = strings.ReplaceAll(strings.Replace(after, suffix, "", 1), " ", "")
	negative = before == "-" && after == "" || before == "" && after == "-" || before == "(" && after == ")"
	return field[first:last], negative, prefix + suffix, negative || after == "" && (before == "" || before == "+")
}
