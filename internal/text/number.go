package text

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Exact is the magnitude up to which float32 represents every integer.
const Exact = 1 << 24

// Float parses a number without a unit, rounding as strconv does. Values beyond the float32 range become infinite.
// A point or comma that could also separate thousands, as in 1,234, is read as a decimal mark. NaN is not accepted.
//
// Float is a fast path that returns the same value and notation flags ([Signs]) as Parse.
func Float(field string) (v float32, s Signs, ok bool) {
	i, negative := 0, false
	if len(field) > 0 && (field[0] == '-' || field[0] == '+') {
		i, negative = 1, field[0] == '-'
	}
	begin, digits := i, uint64(0)
	for ; i < len(field) && field[i]-'0' < 10 && digits < 9e17; i++ {
		digits = 10*digits + uint64(field[i]-'0')
	}
	if i == len(field) && digits-1 < Exact && field[0] > '0' {
		return float32(int32(digits)), Undated | Bare | Whole, true
	}
	before, after, large := i-begin, 0, digits > Exact
	if i < len(field) && (field[i] == '.' || field[i] == ',') {
		s = Point
		if field[i] == ',' {
			s = Comma
		}
		mark := i
		for i++; i < len(field) && field[i]-'0' < 10 && digits < 9e17; i++ {
			digits = 10*digits + uint64(field[i]-'0')
		}
		after = i - mark - 1
		if after == 3 && i == len(field) && before > 0 && before <= 3 && field[begin] != '0' {
			s <<= 2
		}
	}
	if i < len(field) || large || before+after == 0 || after >= len(tens) || s == Comma && after == 0 {
		c := Cell{field: Clean(field)}
		if !c.parseNumber() || c.Unit != "" {
			return 0, 0, false
		}
		return c.Float(), c.Signs, true
	}
	x := float64(int64(digits)) / tens[after]
	// x is off by at most two ULPs, which only matters halfway between two float32 values.
	if math.Float64bits(x)&(1<<29-1)-(1<<28-4) <= 8 {
		x, _ = strconv.ParseFloat(strings.Replace(field[begin:], ",", ".", 1), 32)
	}
	if digits != 0 {
		if s == 0 {
			s = Whole
		}
		s |= Bare
	}
	if negative {
		x = -x
	}
	if i-begin > before || begin > 0 {
		s |= Nondigit
	} else if before > 1 && field[0] == '0' {
		s |= Padded
	}
	return float32(x), s | Undated, true
}

// LeadingZero reports whether s consists of digits with a leading zero, such as 007. That suggests a code, because
// programs don't write numbers that way.
func LeadingZero(s string) bool { return len(s) > 1 && s[0] == '0' && leadingDigits(s) == len(s) }

// tens lists the powers of ten that float64 represents exactly.
var tens = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// Float returns the value of a cell of kind Number. A point or comma that could also separate thousands, as in
// 1,234, is read as a decimal mark.
func (c Cell) Float() float32 {
	x, _ := strconv.ParseFloat(c.plain, 32) // infinite beyond the range
	return float32(x)
}

// Digits returns a numeric cell as text that strconv can parse, without losing precision. It rejects ambiguous
// numbers such as 1,234.
func (c Cell) Digits() (string, error) {
	if c.Kind != Number || c.Unit != "" {
		return "", fmt.Errorf("%q is not a number", c.field)
	}
	_, err := Format{}.number(c)
	return c.plain, err
}

// typed maps typographic signs and full-width East Asian characters to their ASCII equivalents.
func typed(r rune) rune {
	switch {
	case r >= '！' && r <= '～':
		return r - '！' + '!'
	case r == '\u2212' || r == '\u2013':
		return '-'
	case r == '\u2009':
		return ' '
	case r == '\u2019':
		return '\''
	}
	return r
}

// parseNumber reads c.field as a number: -1.5e3, 1.234,5, $1,200, 12 %, (3.50) or 3.50-.
func (c *Cell) parseNumber() bool {
	body, negative, unit, ok := stripUnit(strings.Map(typed, c.field))
	if !ok {
		return false
	}
	plain, signs := unmark(body)
	x, err := strconv.ParseFloat(plain, 64)
	// Reject Go literal syntax: 2024_01 is an identifier to everyone else.
	if err != nil && !errors.Is(err, strconv.ErrRange) || math.IsNaN(x) || plain[0] == '-' || plain[0] == '+' || strings.ContainsAny(plain, "_xX") {
		return false
	}
	if negative {
		plain = "-" + plain
	}
	if x != 0 && signs == 0 {
		signs = Whole
	}
	if x != 0 && unit == "" {
		signs |= Bare
	}
	if x > Exact && x < 1<<64 && x == math.Trunc(x) && float64(float32(x)) != x {
		signs |= Rounded
	}
	if _, dated := compactDate(c.field); !dated {
		signs |= Undated
	}
	if LeadingZero(c.field) {
		signs |= Padded
	} else if leadingDigits(c.field) < len(c.field) {
		signs |= Nondigit
	}
	c.Kind, c.Signs, c.Unit, c.plain = Number, signs, unit, plain
	return true
}

// unmark removes thousands separators from an unsigned number and converts its decimal mark to a point.
func unmark(body string) (plain string, signs Signs) {
	at := strings.IndexAny(body, ".,' ")
	if at < 0 {
		return body, 0
	}
	mark := body[at]
	end, groups := grouping(body, at)
	switch rest := body[end:]; {
	case groups == 1 && rest == "" && mark == '.':
		return body, PointOrThousands
	case groups == 1 && rest == "" && mark == ',':
		return body[:at] + "." + body[at+1:], CommaOrThousands
	case groups > 0 && (rest == "" || len(rest) > 1 && rest[0] != mark && (rest[0] == '.' || rest[0] == ',')):
		_, signs = unmark("0" + rest)
		signs |= groupedBy[mark]
		if signs&(Point|Comma) == Point|Comma {
			return "", 0
		}
		return strings.ReplaceAll(body[:end], body[at:at+1], "") + strings.Replace(rest, ",", ".", 1), signs
	case mark == ',' && at+1 < len(body):
		return body[:at] + "." + body[at+1:], Comma
	}
	return body, Point
}

// groupedBy maps a thousands separator to the notation flags that it implies. For example, if commas separate
// thousands, the decimal mark is a point.
var groupedBy = map[byte]Signs{',': Point | Grouped, '.': Comma | Grouped}

// grouping scans the thousands groups after a number's first separator, body[at]. It returns the offset where they
// end, and their count. The last group must have three digits. Earlier groups may have two, as in India's
// 12,34,567.
func grouping(body string, at int) (end, groups int) {
	if at < 1 || at > 3 || body[0] == '0' || leadingDigits(body) != at {
		return 0, 0
	}
	for i, n := at, 1; i < len(body) && body[i] == body[at]; n++ {
		length := leadingDigits(body[i+1:])
		if length != 3 && (length != 2 || body[at] != ',' || groups > 0) {
			break
		}
		i += 1 + length
		if length == 3 {
			end, groups = i, n
		}
	}
	return end, groups
}

func leadingDigits(s string) (n int) {
	for n < len(s) && s[n]-'0' < 10 {
		n++
	}
	return n
}

// Stored checks that v, a number from a binary file or a tensor, is valid input for a column of format f. Such a
// number has no unit, so in a column of percentages 0.45 could mean 45% or 0.45%. For such a column, Stored returns
// an error unless v is 0 or NaN.
func (f Format) Stored(v float32) error {
	if !Percentage(f.Unit) || v == 0 || v != v {
		return nil
	}
	return fmt.Errorf("%v may be a percentage or a fraction, and the column holds percentages: store it as text, with %s", v, f.Unit)
}

// number implements Format.Value for a numeric cell in a numeric column.
func (f Format) number(c Cell) (float32, error) {
	thousands := c.Signs&CommaOrThousands != 0 && f.Decimal == "." || c.Signs&PointOrThousands != 0 && f.Grouped
	if thousands {
		c.plain = strings.Replace(c.plain, ".", "", 1)
	}
	var err error
	switch {
	case c.Unit != "" && f.Unit == "":
		err = fmt.Errorf("%.40q is in %s, but the column's numbers have no unit: write it as a plain number", c.field, c.Unit)
	case c.Unit != "" && c.Unit != f.Unit:
		err = fmt.Errorf("%.40q is in %s, but the column is in %s: convert all values to one unit", c.field, c.Unit, f.Unit)
	case c.Signs&Bare != 0 && Percentage(f.Unit):
		err = fmt.Errorf("%.40q may be a percentage or a fraction, and the column holds percentages: write it with %s", c.field, f.Unit)
	case c.Signs&Comma != 0 && f.Decimal == ".":
		err = fmt.Errorf("%.40q has a decimal comma, but the column has decimal points: write all the same way", c.field)
	case c.Signs&Point != 0 && f.Grouped:
		err = fmt.Errorf("%.40q has a decimal point, but the column has decimal commas: write all the same way", c.field)
	case c.Signs&CommaOrThousands != 0 && f.Decimal == "":
		err = cellError{fmt.Errorf("%.40q may be thousands or a fraction: write it without a comma", c.field), ErrAmbiguous}
	case c.Signs&PointOrThousands != 0 && f.Decimal == "," && !f.Grouped:
		err = cellError{fmt.Errorf("%.40q may be thousands, because other numbers have decimal commas: write it without a point", c.field), ErrAmbiguous}
	}
	return c.Float(), err
}
