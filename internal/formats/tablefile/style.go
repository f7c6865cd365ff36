package tablefile

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// style records how a cell's Excel number format says to interpret its number: as a date, a time, a duration, a
// percentage or a zero-padded code.
type style struct {
	date   bool
	clock  bool // a time of day or a duration
	span   bool // a duration: it has elapsed hours, or no hours at all
	digits int  // width of a zero-padded code, as with the format 00000

	percent  float64 // factor from the stored number to a percentage: 100 for 0%, 1 for 0"%", and 0 for other formats
	decimals int     // least number of decimals of a percentage
}

// readStyles reads the number format of each cell style.
func (w *workbook) readStyles(part string) error {
	type format struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	var all struct {
		Custom []format `xml:"numFmts>numFmt"`
		Cells  []format `xml:"cellXfs>xf"`
	}
	if err := w.decode(part, &all); err != nil {
		return err
	}
	custom := map[int]style{}
	for _, f := range all.Custom {
		custom[f.ID] = styleOf(f.Code)
	}
	for _, f := range all.Cells {
		s, ok := custom[f.ID]
		if !ok {
			s = builtIn(f.ID)
		}
		w.styles = append(w.styles, s)
	}
	return nil
}

// builtIn returns the style of a number format that ECMA-376 defines by number.
func builtIn(n int) (s style) {
	switch n {
	case 9, 67:
		return styleOf("0%")
	case 10, 68:
		return styleOf("0.00%")
	}
	s.span = n >= 45 && n <= 47
	s.clock = n >= 18 && n <= 21 || n == 32 || n == 33 || s.span
	s.date = !s.clock && (n >= 14 && n <= 22 || n >= 27 && n <= 36 || n >= 50 && n <= 58)
	return s
}

var (
	// literals matches the parts of an Excel number format whose characters are not codes.
	literals = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^\]]*\]|general|am/pm`)
	elapsed  = regexp.MustCompile(`\[(?:h+|m+|s+)\]`)
	// literalPercent matches a percent sign that is only displayed, and does not scale the number.
	literalPercent = regexp.MustCompile(`\\%|" ?%"`)
)

func styleOf(format string) style {
	format = strings.ToLower(format)
	if len(format) > 1 && strings.Trim(format, "0") == "" {
		return style{digits: len(format)}
	}
	codes := literals.ReplaceAllString(format, "")
	clock := elapsed.MatchString(format) || strings.ContainsAny(codes, "hs")
	if strings.ContainsAny(codes, "yd") || !clock && strings.Contains(codes, "m") {
		return style{date: true}
	}
	if clock {
		return style{clock: true, span: elapsed.MatchString(format) || !strings.Contains(codes, "h")}
	}
	_, fraction, _ := strings.Cut(codes, ".")
	s := style{decimals: len(fraction) - len(strings.TrimLeft(fraction, "0"))}
	if strings.Contains(codes, "%") {
		s.percent = 100
	} else if literalPercent.MatchString(format) {
		s.percent = 1
	}
	return s
}

// appendNumber appends a cell's stored number as a JSON value. Dates and times of day become strings, and durations
// become seconds. If percent is set, a number that is formatted as a percentage becomes a string such as "45%".
func (s style) appendNumber(out []byte, x float64, from1904, percent bool) []byte {
	switch {
	case s.date:
		return strconv.AppendQuote(out, serialDate(x, from1904))
	case s.clock && !s.span && x >= 0 && x <= 1:
		return strconv.AppendQuote(out, timeOfDay(x))
	case s.clock:
		x = math.Round(x*86400e3) / 1e3
	case s.digits > 0 && x >= 0 && x == math.Trunc(x):
		return fmt.Appendf(out, `"%0*.0f"`, s.digits, x)
	case s.percent != 0 && percent:
		return strconv.AppendQuote(out, s.percentage(x))
	}
	return strconv.AppendFloat(out, x, 'f', -1, 64)
}

// percentage formats a number as a spreadsheet shows it, but with all of the 15 digits that a spreadsheet keeps.
func (s style) percentage(x float64) string {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x*s.percent, 'e', 14, 64), 64) // 0.07 * 100 is not exactly 7
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(x, 'f', -1, 64), ".")
	fraction += strings.Repeat("0", max(s.decimals-len(fraction), 0))
	switch len(fraction) {
	case 0:
		return whole + "%"
	case 3: // the point in 1.234 could separate thousands
		fraction += "0"
	}
	return whole + "." + fraction + "%"
}

// serialDate formats a number of days, which is how Excel stores a date, including the time of day if it has one.
func serialDate(days float64, from1904 bool) string {
	switch {
	case from1904:
		days += 1462
	case days > 0 && days < 60: // Excel counts a 29 February 1900
		days++
	}
	const epoch = 25569 // 1970-01-01
	t := time.UnixMilli(int64(math.Round((days - epoch) * 86400e3))).UTC()
	return strings.TrimSuffix(t.Format("2006-01-02 15:04:05.999"), " 00:00:00")
}

// timeOfDay formats a fraction of a day, which is how Excel stores a time, as 15:04:05.999.
func timeOfDay(fraction float64) string {
	t := time.UnixMilli(int64(math.Round(fraction * 86400e3))).UTC()
	if t.Day() > 1 {
		return "24:00:00"
	}
	return t.Format("15:04:05.999")
}
