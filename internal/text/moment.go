package text

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Orders lists the possible orders of day, month and year in a date, which are the values of Spelling.Order. The
// flags NotDMY, NotMDY and NotYMD are in the same order, so NotDMY<<i marks a date as invalid in Orders[i].
var Orders = []string{"dmy", "mdy", "ymd"}

var orderNames = map[string]string{"dmy": "day/month/year", "mdy": "month/day/year", "ymd": "year/month/day"}

// parseMoment reads c.field as a time of day, a date, or a date and a time. A time without a zone is in UTC.
func (c *Cell) parseMoment() bool {
	if len(c.field) < 3 || len(c.field) > 64 || !strings.ContainsAny(c.field, "0123456789") {
		return false
	}
	r := cursor{rest: c.field}
	clock := r.clock()
	if r.done() {
		c.Kind, c.seconds[0] = Clock, clock
		return true
	}
	r = cursor{rest: c.field}
	c.Kind = Date
	if !c.parseDate(&r) {
		return false
	}
	if r.rest != "" {
		if !r.skip(", ") {
			r.need("T :")
		}
		r.skip(" ")
		r.rest = strings.TrimPrefix(r.rest, "at ")
		seconds := r.clock()
		seconds -= r.zone()
		c.Kind = Time
		for i := range c.seconds {
			c.seconds[i] += seconds
		}
	}
	return r.done()
}

// parseDate reads a date from r into c, and reports whether it is valid. A month or a quarter without a day is read
// as its first day.
func (c *Cell) parseDate(r *cursor) bool {
	r.weekday()
	var year, month, day int
	if month = r.month(); month > 0 { // Jan 31, 2024 or January 2024
		if year, ok := r.shortYear(); ok {
			seconds, _ := midnight(year, month, 1)
			c.Signs, c.seconds = ShortYear, [3]float64{seconds, seconds, seconds}
			return true
		}
		r.separators()
		day = 1
		if leadingDigits(r.rest) != 4 {
			day = r.day()
			r.separators()
		}
		return c.setDate(r.year(), month, day) && !r.wrong
	}
	width := leadingDigits(r.rest)
	if width == 4 {
		year = r.number(4, 4, 9999)
		month, day = r.afterYear(year)
		return c.setDate(year, month, day) && !r.wrong
	}
	named := *r // 31 January 2024 or 31-Jan-24
	day = named.day()
	named.separators()
	if month = named.month(); month > 0 {
		*r = named
		r.separators()
		return c.setDate(r.year(), month, day) && !r.wrong
	}
	return c.parseNumericDate(r, width)
}

// parseNumericDate reads an all-numeric date whose first number has one or two digits, such as 01/02/2024. It
// stores the date's value for each order of day, month and year, and flags the invalid orders.
func (c *Cell) parseNumericDate(r *cursor, width int) bool {
	first := r.number(1, 2, 99)
	if r.wrong || r.rest == "" {
		return false
	}
	mark := r.rest[:1]
	r.need("./-")
	if leadingDigits(r.rest) == 4 && mark != "." { // 01/2024
		year := r.year()
		return year >= firstYear && year <= lastYear && r.done() && c.setDate(year, first, 1)
	}
	padded := width == 2 && leadingDigits(r.rest) == 2
	second := r.number(1, 2, 31)
	r.need(mark)
	short := leadingDigits(r.rest) == 2
	year := r.year()
	if r.wrong || short && !padded && mark != "/" { // 1.2.10 is a version
		return false
	}
	c.Signs = map[string]Signs{".": Dotted, "/": Slashed, "-": Dashed}[mark]
	valid := -1
	for i, d := range [3][3]int{{year, second, first}, {year, first, second}, {century(first), second, year % 100}} {
		seconds, ok := midnight(d[0], d[1], d[2])
		if !ok || i == 2 && !(short && width == 2) {
			c.Signs |= NotDMY << i
			continue
		}
		if valid >= 0 && c.seconds[valid] != seconds {
			c.Signs |= Differs
		}
		c.seconds[i], valid = seconds, i
	}
	return valid >= 0
}

func (c *Cell) setDate(year, month, day int) (ok bool) {
	c.seconds[0], ok = midnight(year, month, day)
	return ok
}

// midnight returns the seconds from 1970 to a date, and whether the date exists.
func midnight(year, month, day int) (seconds float64, ok bool) {
	date := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	return float64(date.Unix()), month >= 1 && month <= 12 && date.Day() == day
}

// firstYear and lastYear bound the year of a date that could also be a number or a code, such as 20240131 or
// 2024-01. Outside this range, such a cell is not a date.
const firstYear, lastYear = 1800, 2100

// compactDate reads a date like 20240131.
func compactDate(field string) (seconds float64, ok bool) {
	if len(field) != 8 || leadingDigits(field) != 8 {
		return 0, false
	}
	n, _ := strconv.Atoi(field)
	if n/10000 < firstYear || n/10000 > lastYear {
		return 0, false
	}
	return midnight(n/10000, n/100%100, n%100)
}

// century completes a two-digit year as POSIX does: 69 is 1969, and 68 is 2068.
func century(year int) int {
	if year < 69 {
		return 2000 + year
	}
	return 1900 + year
}

// moment converts the date or timestamp in cell c to seconds since 1970, using f's order of day, month and year. It
// returns an error if the date is ambiguous or does not fit that order.
func (f Format) moment(c Cell) (float64, error) {
	if c.Signs == 0 {
		return c.seconds[0], nil
	}
	valid := 0
	for c.Signs&(NotDMY<<valid) != 0 {
		valid++
	}
	order := slices.Index(Orders, f.Order)
	switch dotted := c.Signs&Dotted != 0; {
	case order >= 0 && (!dotted || f.Dots):
		if c.Signs&(NotDMY<<order) == 0 {
			return c.seconds[order], nil
		}
		return c.seconds[valid], fmt.Errorf("%.40q does not fit the column's date order, %s: write all dates the same way", c.field, orderNames[f.Order])
	case c.Signs&Differs == 0 || dotted && valid == 0:
		return c.seconds[valid], nil
	}
	var parts []string
	for i, part := range []string{"its day", "its month", "its year"} {
		if c.Signs&(NotDMY<<i) == 0 {
			parts = append(parts, part)
		}
	}
	return c.seconds[valid], cellError{fmt.Errorf("%.40q may begin with %s: write dates as 2024-01-31", c.field, strings.Join(parts, " or ")), ErrOrder}
}
