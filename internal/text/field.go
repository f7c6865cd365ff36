package text

import (
	"errors"
	"fmt"
	"regexp"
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

// NoClass says whether a field stands for no value where texts are classes. NA may be one.
func NoClass(field string) bool {
	return field == "" || field == "#N/A" || strings.EqualFold(field, "NaN")
}

// missing are the ways to write that there is no value, in small letters.
var missing = []string{"", "na", "n/a", "#n/a", "nan", "null", "none", "?", "-", "."}

// Missing says whether a number's place holds a word for none.
func Missing(field string) bool {
	return len(field) < 5 && among(missing, field)
}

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

var (
	// grouped is a number whose digits stand in threes.
	grouped = regexp.MustCompile(`^([+-]?\d{1,3})((?:,\d{3})+|(?:\.\d{3})+|(?: \d{3})+|(?:'\d{3})+)([.,]\d+)?$`)
	decimal = regexp.MustCompile(`^[+-]?\d*,\d+(?:[eE][+-]?\d+)?$`)
)

// spelled are characters in numbers that look like those on a keyboard.
var spelled = strings.NewReplacer("\u2212", "-", "\u00a0", " ", "\u202f", " ", "\u2009", " ", "\u2019", "'")

// narrow is a full-width character of East Asian keyboards as others type it.
func narrow(r rune) rune {
	if r >= '！' && r <= '～' {
		return r - '！' + '!'
	}
	return r
}

// ErrAmbiguous is a number that may be two.
var ErrAmbiguous = errors.New("ambiguous number")

type ambiguous struct{ field, large, small string }

func (a *ambiguous) Error() string {
	return fmt.Sprintf("%q may be %s or %s: write it without a comma", a.field, a.large, a.small)
}

func (a *ambiguous) Is(target error) bool { return target == ErrAmbiguous }

// Decimals reads numbers as people write them, of one table: 1,234.5 in English is 1.234,5 in
// German, and 1 234,5 in French. It remembers the lines in which a mark was seen.
type Decimals struct{ comma, point, thousands int }

// Number is a field that strconv can't read as it can. The error says why it is none.
func (d *Decimals) Number(field string, line int) (string, error) {
	text := strings.Map(narrow, spelled.Replace(field))
	if m := grouped.FindStringSubmatch(text); m != nil {
		mark := m[2][:1]
		if (m[3] == "" || m[3][:1] != mark) && (m[3] != "" || len(m[2]) > 4 || mark == " " || mark == "'") {
			text = m[1] + strings.ReplaceAll(m[2], mark, "")
			if m[3] != "" {
				d.see(m[3][0], line)
				text += "." + m[3][1:]
			}
			return text, nil
		}
		if mark == "," && strings.TrimLeft(m[1], "+-") != "0" {
			return "", &ambiguous{strings.Clone(field), m[1] + m[2][1:], m[1] + "." + m[2][1:]}
		}
	}
	if decimal.MatchString(text) {
		d.see(',', line)
		return strings.Replace(text, ",", ".", 1), nil
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil {
		return "", fmt.Errorf("%q is no number", field)
	}
	return text, nil
}

func (d *Decimals) see(mark byte, line int) {
	if mark == ',' && d.comma == 0 {
		d.comma = line
	}
	if mark == '.' && d.point == 0 {
		d.point = line
	}
}

// Plain notes a number that strconv reads. Call it where fields are not separated by commas.
func (d *Decimals) Plain(field string, line int) {
	if d.point == 0 && strings.IndexByte(field, '.') >= 0 {
		d.point = line
	}
}

// See notes the mark of a field, if it has one. It finds out more than Plain.
func (d *Decimals) See(field string, line int) {
	if d.thousands == 0 && threes(strings.TrimSpace(field)) {
		d.thousands = line
	}
	switch {
	case strings.IndexByte(field, ',') >= 0:
		_, _ = d.Number(strings.TrimSpace(field), line) // who needs it is told why it is none
	case strings.Count(field, ".") == 1:
		d.Plain(field, line)
	}
}

// threes says whether a number with a point may be one of thousands: 2.000.
func threes(field string) bool {
	at := strings.IndexByte(field, '.')
	return at > 0 && at < 5 && len(field) == at+4 && field[0] != '0' && grouped.MatchString(field)
}

// Differ is an error if one column of a table has decimal commas and another has numbers that are then
// thousands.
func Differ(columns []Decimals) error {
	comma, thousands := 0, 0
	for _, d := range columns {
		if d.comma > 0 {
			comma = d.comma
		} else if d.thousands > 0 {
			thousands = d.thousands
		}
	}
	if comma == 0 || thousands == 0 {
		return nil
	}
	return fmt.Errorf("line %d has a number with a decimal comma, so that one with a point in line %d may be one of thousands: write them without points", comma, thousands)
}

// Mixed is an error if some numbers have a decimal comma and some a point: 1.234 may mean 1234.
func (d *Decimals) Mixed() error {
	if d.comma == 0 || d.point == 0 {
		return nil
	}
	return fmt.Errorf("line %d has a number with a decimal comma, line %d one with a point: write all the same way", d.comma, d.point)
}
