// Package words (implementation detail) formats numbers, durations, command lines and errors for display.
package words

import (
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"

	"golang.org/x/sys/unix"
)

// Signal returns a signal's name, such as SIGTERM.
func Signal(s os.Signal) string {
	if n, ok := s.(unix.Signal); ok {
		if name := unix.SignalName(n); name != "" {
			return name
		}
		return fmt.Sprintf("signal %d", int(n))
	}
	return s.String()
}

// Line makes s a single line, by replacing control characters with spaces and trimming the result.
func Line(s string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s))
}

// Lasted formats a duration, as in 1.9 s, 38 s, 2 min 5 s or 1 h 12 min.
func Lasted(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < time.Hour:
		s := int(d.Round(time.Second).Seconds())
		return fmt.Sprintf("%d min %d s", s/60, s%60)
	default:
		m := int(d.Round(time.Minute).Minutes())
		return fmt.Sprintf("%d h %d min", m/60, m%60)
	}
}

// Plural formats a count with its noun, as in 1 rank or 2 ranks.
func Plural(n int, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}

// Moment formats seconds with millisecond precision below one minute, and like Lasted otherwise.
func Moment(s float64) string {
	if s < 60 {
		return fmt.Sprintf("%.3f s", s)
	}
	return Lasted(time.Duration(s * float64(time.Second)))
}

// Rate formats a rate with spaces between the thousands: 41 200.
func Rate(x float64) string {
	if x < 100 {
		return fmt.Sprintf("%.3g", x)
	}
	digits := fmt.Sprintf("%.0f", x)
	var b strings.Builder
	for i, d := range digits {
		if i > 0 && (len(digits)-i)%3 == 0 {
			b.WriteByte(' ')
		}
		b.WriteRune(d)
	}
	return b.String()
}
