package plot

import (
	"fmt"
	"io"
	"math"
	"strings"
	"unicode/utf8"
)

// A Bar is a labeled value. Its name must be a single line.
type Bar struct {
	Name  string
	Value float64
}

// longestName is the maximum length of a label, in characters.
const longestName = 28

// DrawBars draws a bar chart as text, one line per bar. If columns is at least 50, no line is wider than that.
// Negative values extend to the left. Non-finite values get no bar.
func DrawBars(out io.Writer, bars []Bar, unit Unit, columns int) error {
	var low, high float64
	names, values := 0, 0
	for _, b := range bars {
		if math.Abs(b.Value) <= Largest {
			low, high = min(low, b.Value), max(high, b.Value)
		}
		names, values = max(names, utf8.RuneCountInString(b.name())), max(values, len(b.value(unit)))
	}
	room := max(columns-names-values-6, 2)
	cell := func(x float64) int { return int(math.Round((x - low) / (high - low) * float64(room))) }
	var text strings.Builder
	for _, b := range bars {
		line := fmt.Sprintf("  %-*s  %*s  ", names, b.name(), values, b.value(unit))
		if high > low && math.Abs(b.Value) <= Largest {
			from, to := cell(min(b.Value, 0)), cell(max(b.Value, 0))
			line += strings.Repeat(" ", from) + strings.Repeat("━", to-from)
		}
		text.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func (b Bar) name() string {
	if letters := []rune(b.Name); len(letters) > longestName {
		return string(letters[:longestName-1]) + "…"
	}
	return b.Name
}

func (b Bar) value(unit Unit) string {
	if unit == Percent {
		return fmt.Sprintf("%.1f %%", 100*b.Value)
	}
	return fmt.Sprintf("%.4g", b.Value)
}
