package text

import (
	"strings"
	"unicode"
)

// cursor reads the parts of a date or a time from left to right.
type cursor struct {
	rest  string
	wrong bool
}

func (r *cursor) done() bool { return !r.wrong && r.rest == "" }

// number reads between fewest and most digits, whose value must not exceed limit.
func (r *cursor) number(fewest, most, limit int) (n int) {
	length := min(leadingDigits(r.rest), most)
	for _, digit := range r.rest[:length] {
		n = 10*n + int(digit-'0')
	}
	r.rest, r.wrong = r.rest[length:], r.wrong || length < fewest || n > limit
	return n
}

// skip consumes one character from set, and reports whether it found one.
func (r *cursor) skip(set string) bool {
	for _, one := range set {
		if r.cut(string(one)) {
			return true
		}
	}
	return false
}

func (r *cursor) need(set string) { r.wrong = !r.skip(set) || r.wrong }

// cut consumes the first of the prefixes that matches, ignoring case.
func (r *cursor) cut(prefixes ...string) bool {
	for _, p := range prefixes {
		if len(r.rest) >= len(p) && strings.EqualFold(r.rest[:len(p)], p) {
			r.rest = r.rest[len(p):]
			return true
		}
	}
	return false
}

// separators consumes the punctuation and filler words around a month name.
func (r *cursor) separators() {
	r.rest = strings.TrimLeft(r.rest, " ,./-")
	r.cut("de ", "of ")
}

// word returns the run of letters at the cursor, in lower case, and the text after it. It does not advance the
// cursor.
func (r *cursor) word() (word, rest string) {
	rest = strings.TrimLeftFunc(r.rest, unicode.IsLetter)
	return strings.ToLower(r.rest[:len(r.rest)-len(rest)]), rest
}

// months has the names of each month in English, German, French, Spanish, Italian, Portuguese and Dutch.
var months = [12]string{
	" january januar jänner janvier enero gennaio janeiro januari",
	" february februar février febrero febbraio fevereiro februari",
	" march märz mrz mars marzo março maart mrt",
	" april avril abril aprile",
	" may mai mayo maggio maio mei",
	" june juni juin junio giugno junho",
	" july juli juillet julio luglio julho",
	" august août agosto augustus",
	" september septembre septiembre settembre setembro",
	" october oktober octobre octubre ottobre outubro",
	" november novembre noviembre novembro",
	" december dezember décembre diciembre dicembre dezembro",
}

// month reads a month name, or a prefix of at least three letters. If there is none, it returns 0 and consumes
// nothing.
func (r *cursor) month() (month int) {
	word, rest := r.word()
	if len(word) < 3 {
		return 0
	}
	word = " " + word
	for i, names := range months {
		if strings.Contains(names, word) {
			if month > 0 {
				return 0
			}
			month = i + 1
		}
	}
	if month > 0 {
		r.rest = rest
	}
	return month
}

// weekday consumes an English weekday name.
func (r *cursor) weekday() {
	const days = " monday tuesday wednesday thursday friday saturday sunday"
	if word, rest := r.word(); len(word) >= 3 && strings.Contains(days, " "+word) {
		r.rest = strings.TrimLeft(rest, "., ")
	}
}

// day reads a day of the month next to a month name, such as 1 or 1st.
func (r *cursor) day() int {
	r.wrong = r.wrong || leadingDigits(r.rest) > 2
	day := r.number(1, 2, 31)
	r.cut("st", "nd", "rd", "th", "er")
	return day
}

// year reads a two-digit or four-digit year, and returns it with its century.
func (r *cursor) year() int {
	if leadingDigits(r.rest) == 2 {
		return century(r.number(2, 2, 99))
	}
	return r.number(4, 4, 9999)
}

// shortYear reads the two-digit year after a month name, as in Jan-24, Jan/24 or Jan '24, if it ends the text. It
// rejects Jan 24, where the number is more often a day.
func (r *cursor) shortYear() (year int, ok bool) {
	end := cursor{rest: strings.TrimLeft(r.rest, ". ")}
	end.need("-/'’")
	year = century(end.number(2, 2, 99))
	if end.done() {
		*r = end
	}
	return year, end.done()
}

// afterYear reads the month and day that follow a four-digit year, as in 2024-01-31, 2024-Jan-31, 2024年1月31日,
// 2024-01 or 2024-Q1.
func (r *cursor) afterYear(year int) (month, day int) {
	dated := year >= firstYear && year <= lastYear
	if r.cut("q", "-q", " q") {
		r.wrong = r.wrong || !dated
		return 3*r.number(1, 1, 4) - 2, 1
	}
	spaced := r.skip(" ")
	if !spaced {
		r.need("-/.年")
	}
	width := leadingDigits(r.rest)
	if month = r.month(); month == 0 {
		month = r.number(1, 2, 12)
		r.wrong = r.wrong || spaced
	}
	kanji := r.skip("月")
	if r.rest == "" {
		r.wrong = r.wrong || !dated || width == 1 && !kanji
		return month, 1
	}
	if !kanji && !(width == 0 && r.skip(" ")) {
		r.need("-/.")
	}
	padded := width != 1 && leadingDigits(r.rest) == 2
	day = r.number(1, 2, 31)
	r.skip("日")
	r.wrong = r.wrong || !padded && !dated
	return month, day
}

// clock reads 13:45, 13:45:10.5, 1:45 PM or 1 PM, as seconds since midnight.
func (r *cursor) clock() (seconds float64) {
	hour := r.number(1, 2, 24)
	minutes := r.skip(":")
	if minutes {
		seconds = float64(60 * r.number(2, 2, 59))
	}
	if minutes && r.skip(":") {
		seconds += float64(r.number(2, 2, 60))
		if r.skip(".,") {
			for unit := 0.1; leadingDigits(r.rest) > 0; unit /= 10 {
				seconds += unit * float64(r.number(1, 1, 9))
			}
		}
	}
	r.skip(" ")
	switch am := r.cut("am", "a.m."); {
	case am || r.cut("pm", "p.m."):
		r.wrong = r.wrong || hour > 12
		hour %= 12
		if !am {
			hour += 12
		}
	case !minutes:
		r.wrong = true
	}
	return seconds + float64(3600*hour)
}

// zone reads Z, UTC, GMT or an offset, and returns the seconds east of UTC.
func (r *cursor) zone() float64 {
	r.skip(" ")
	r.cut("Z", "UTC", "GMT")
	sign := 1
	if strings.HasPrefix(r.rest, "-") {
		sign = -1
	}
	if !r.skip("+-") {
		return 0
	}
	offset := 3600 * r.number(2, 2, 23)
	if r.skip(":") || leadingDigits(r.rest) > 0 {
		offset += 60 * r.number(2, 2, 59)
	}
	r.cut(" UTC")
	return float64(sign * offset)
}
