package text

import (
	"strings"
	"time"
)

// Boolean reads true or false, in any case.
func Boolean(field string) (value, ok bool) {
	field = strings.TrimSpace(field)
	value = strings.EqualFold(field, "true")
	return value, value || strings.EqualFold(field, "false")
}

// Moment reads a date, as 2024-01-31, 2024/01/31 or 31.01.2024, and a time of day behind it, as in ISO 8601.
// It takes no 01/02/2024, which countries read in two ways. It returns the seconds since 1970. A time without a zone is in UTC.
func Moment(field string) (seconds float64, clock, ok bool) {
	r := digits{rest: strings.TrimSpace(field)}
	year, month, day := r.date()
	date := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	if r.wrong || month == 0 || date.Day() != day {
		return 0, false, false
	}
	if clock = r.skip("T "); clock {
		seconds = r.clock()
	}
	return float64(date.Unix()) + seconds, clock, !r.wrong && r.rest == ""
}

// digits reads a text from left to right.
type digits struct {
	rest  string
	wrong bool
}

func (r *digits) date() (year, month, day int) {
	if len(r.rest) > 2 && r.rest[2] == '.' {
		day = r.number(2, 31)
		r.need(".")
		month = r.number(2, 12)
		r.need(".")
		return r.number(4, 9999), month, day
	}
	year = r.number(4, 9999)
	r.need("-/")
	month = r.number(2, 12)
	r.need("-/")
	return year, month, r.number(2, 31)
}

// clock reads a time of day with its zone, as seconds after midnight in UTC.
func (r *digits) clock() float64 {
	hour := r.number(2, 24)
	r.need(":")
	seconds := float64(3600*hour + 60*r.number(2, 59))
	if r.skip(":") {
		seconds += float64(r.number(2, 60))
		if r.skip(".,") {
			for unit := 0.1; r.rest != "" && r.rest[0]-'0' < 10; unit /= 10 {
				seconds += unit * float64(r.number(1, 9))
			}
		}
	}
	r.skip(" ")
	sign := -1
	if strings.HasPrefix(r.rest, "-") {
		sign = 1
	}
	if r.skip("+-") {
		offset := 3600 * r.number(2, 23)
		if r.skip(":") || r.rest != "" {
			offset += 60 * r.number(2, 59)
		}
		return seconds + float64(sign*offset)
	}
	if r.rest == "Z" || r.rest == "UTC" {
		r.rest = ""
	}
	return seconds
}

func (r *digits) number(length, most int) (n int) {
	for range length {
		if r.rest == "" || r.rest[0]-'0' > 9 {
			r.wrong = true
			return 0
		}
		n, r.rest = 10*n+int(r.rest[0]-'0'), r.rest[1:]
	}
	r.wrong = r.wrong || n > most
	return n
}

// skip passes one of some characters, and says whether it was there.
func (r *digits) skip(set string) bool {
	there := r.rest != "" && strings.IndexByte(set, r.rest[0]) >= 0
	if there {
		r.rest = r.rest[1:]
	}
	return there
}

func (r *digits) need(set string) { r.wrong = !r.skip(set) || r.wrong }
