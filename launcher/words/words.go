// Package words writes numbers, times and what programs say as people read them.
package words

import (
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"

	"golang.org/x/sys/unix"
)

// Signal is its name, such as SIGTERM.
func Signal(s os.Signal) string {
	if n, ok := s.(unix.Signal); ok {
		if name := unix.SignalName(n); name != "" {
			return name
		}
		return fmt.Sprintf("signal %d", int(n))
	}
	return s.String()
}

// Line keeps what people read on one line, whatever a program has put into it.
func Line(s string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s))
}

// Lasted writes a duration as people say it: 1.9 s, 38 s, 2 min 5 s, 1 h 12 min.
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

// Plural counts things: 1 rank, 2 ranks.
func Plural(n int, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}

// Moment writes seconds to the millisecond as long as they are few.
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
