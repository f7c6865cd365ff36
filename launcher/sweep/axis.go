package sweep

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// An axis is the set of values that one hyperparameter can take: a list or a numeric range. Samplers treat every
// axis as the interval [0, 1].
type axis struct {
	choices []string // nil for a range
	ordered bool     // adjacent values are similar, as with sorted numbers

	low, high  float64
	whole, log bool
}

// maxWhole limits integer ranges to values that a float64 represents exactly.
const maxWhole = 1e15

var (
	// meantAsRange matches a word that has two dots next to a number and is not a path.
	meantAsRange = regexp.MustCompile(`^([-+]?\.?\d[^/\\]*\.\.[^/]*|\.\.[-+]?\d[^/]*)$`)
	rangeParts   = regexp.MustCompile(`^(` + number + `)\.\.(` + number + `)(log)?$`)
	wholeNumber  = regexp.MustCompile(`^[-+]?\d+$`)
)

const number = `[-+]?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?`

// parseAxis parses a command-line argument as a range, such as 1..8, or a list, such as a,b,c. If it is neither,
// parseAxis returns a nil axis and the argument as literal, with escapes removed.
func parseAxis(word string) (a *axis, literal string, err error) {
	items := splitList(word)
	switch {
	case len(items) > 1:
		a, err = parseList(items)
	case meantAsRange.MatchString(word):
		a, err = parseRange(word)
	default:
		literal = unescaped(word)
	}
	return a, literal, err
}

// splitList splits a word at unescaped commas.
func splitList(word string) (items []string) {
	from := 0
	for i := range len(word) {
		if word[i] == ',' && (i == 0 || word[i-1] != '\\') {
			items, from = append(items, word[from:i]), i+1
		}
	}
	return append(items, word[from:])
}

func unescaped(word string) string { return strings.NewReplacer(`\,`, ",", `\..`, "..").Replace(word) }

func parseList(items []string) (*axis, error) {
	const instead = `to pass a literal comma, write \, inside quotes`
	a, seen := &axis{}, map[string]bool{}
	var numbers []float64
	for _, item := range items {
		item = strings.TrimSpace(item)
		choice := unescaped(item)
		switch {
		case item == "":
			return nil, errors.New("a value of the list is empty; " + instead)
		case meantAsRange.MatchString(item):
			return nil, errors.New("is both a list and a range: choose one")
		case seen[choice]:
			return nil, fmt.Errorf("the list has %s twice; %s", choice, instead)
		}
		a.choices, seen[choice] = append(a.choices, choice), true
		if x, err := strconv.ParseFloat(choice, 64); err == nil && finite(x) {
			numbers = append(numbers, x)
		}
	}
	rises := slices.IsSorted(numbers)
	slices.Reverse(numbers)
	a.ordered = len(numbers) == len(items) && (rises || slices.IsSorted(numbers))
	return a, nil
}

func parseRange(word string) (*axis, error) {
	parts := rangeParts.FindStringSubmatch(word)
	if parts == nil {
		return nil, errors.New(`invalid range: want two numbers, as in 1..8, 0.0..0.5 or 1e-4..1log; to pass literal dots, write \.. inside quotes`)
	}
	a := &axis{ordered: true, whole: wholeNumber.MatchString(parts[1]) && wholeNumber.MatchString(parts[2]), log: parts[3] != ""}
	a.low, _ = strconv.ParseFloat(parts[1], 64) // overflow yields infinity, which is rejected below
	a.high, _ = strconv.ParseFloat(parts[2], 64)
	switch largest := max(-a.low, a.high); {
	case a.low >= a.high:
		return nil, errors.New("the first number must be less than the second")
	case math.IsInf(largest, 0), a.whole && largest > maxWhole:
		return nil, fmt.Errorf("out of range: want finite numbers, and integers up to %g", maxWhole)
	case a.log && a.low <= 0:
		return nil, errors.New("a logarithmic range must begin above 0")
	}
	return a, nil
}

// size returns the number of values that the hyperparameter can take, which is infinite for a range of real
// numbers.
func (a *axis) size() float64 {
	switch {
	case a.choices != nil:
		return float64(len(a.choices))
	case a.whole:
		return a.high - a.low + 1
	}
	return math.Inf(1)
}

// choice maps a position u in [0, 1] to an index in the axis's list of values.
func (a *axis) choice(u float64) int { return min(int(u*a.size()), len(a.choices)-1) }

// value maps a position u in [0, 1] to a value of the hyperparameter, formatted as a command-line argument.
func (a *axis) value(u float64) string {
	if a.choices != nil {
		return a.choices[a.choice(u)]
	}
	low, high := a.low, a.high
	if a.whole { // make the endpoints as likely as other integers
		low, high = low-0.5, high+0.5
	}
	x := low*(1-u) + high*u
	if a.log {
		x = math.Exp(math.Log(low)*(1-u) + math.Log(high)*u)
	}
	if a.whole {
		return strconv.FormatInt(int64(min(max(math.Round(x), a.low), a.high)), 10)
	}
	// Users read and retype this value, so keep only enough digits to resolve a thousandth of the range.
	narrow := math.Log10(max(-low, high) / (high - low))
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3+int(math.Ceil(min(max(narrow, 0), 14))), 64), 64)
	return strconv.FormatFloat(min(max(x, low), high), 'g', -1, 64)
}

// String describes the axis's range or list in words, to show the user how the argument was interpreted.
func (a *axis) String() string {
	if a.choices != nil {
		return "one of " + strings.Join(a.choices, " | ")
	}
	text := fmt.Sprintf("%g to %g", a.low, a.high)
	if a.whole {
		text = fmt.Sprintf("whole numbers from %.0f to %.0f", a.low, a.high)
	}
	if a.log {
		text += ", logarithmic"
	}
	return text
}
