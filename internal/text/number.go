package text

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// Mark is what stands before a number's fraction. Marks are bits, so that a column can collect them.
type Mark uint8

// The marks. Before three digits, as in 1,234, one may separate thousands instead.
const (
	Point Mark = 1 << iota
	Comma
	PointOrThousands
	CommaOrThousands
)

// Float reads a number in any spelling that Decimals knows, and rounds it as strconv does. One that float32
// doesn't have is infinite. A mark that may be either is read as a decimal one. NaN is no number.
func Float(field string) (v float32, m Mark, ok bool) {
	i, negative := 0, false
	if len(field) > 0 && (field[0] == '-' || field[0] == '+') {
		i, negative = 1, field[0] == '-'
	}
	begin, digits := i, uint64(0)
	for ; i < len(field) && field[i]-'0' < 10 && digits < 9e17; i++ {
		digits = 10*digits + uint64(field[i]-'0')
	}
	if i == len(field) && i > begin && digits < 1<<24 && !negative {
		return float32(int32(digits)), 0, true
	}
	before, after := i-begin, 0
	if i < len(field) && (field[i] == '.' || field[i] == ',') {
		if m = Point; field[i] == ',' {
			m = Comma
		}
		mark := i
		for i++; i < len(field) && field[i]-'0' < 10 && digits < 9e17; i++ {
			digits = 10*digits + uint64(field[i]-'0')
		}
		after = i - mark - 1
		if after == 3 && i == len(field) && before > 0 && before <= 3 && field[begin] != '0' {
			m <<= 2
		}
	}
	if i < len(field) || before+after == 0 || after >= len(tens) || m == Comma && after == 0 {
		return respelled(field)
	}
	x := float64(int64(digits)) / tens[after]
	// x is off by two of its last bits at most. That only matters halfway between two float32.
	if math.Float64bits(x)&(1<<29-1)-(1<<28-4) <= 8 {
		x, _ = strconv.ParseFloat(strings.Replace(field[begin:], ",", ".", 1), 32)
	}
	if negative {
		x = -x
	}
	return float32(x), m, true
}

// tens are the powers of ten that float64 has exactly.
var tens = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// respelled is Float for all that has more than digits, a sign and a mark.
func respelled(field string) (v float32, m Mark, ok bool) {
	if trimmed := strings.TrimSpace(field); trimmed != field {
		return Float(trimmed)
	}
	if Missing(field) {
		return 0, 0, false
	}
	x, err := strconv.ParseFloat(field, 32)
	if err == nil || errors.Is(err, strconv.ErrRange) {
		if strings.IndexByte(field, '.') >= 0 {
			m = Point
		}
		// Go's own spellings, such as 2024_01, are names to everybody else.
		return float32(x), m, !math.IsNaN(x) && !strings.ContainsAny(field, "_xX")
	}
	if typed := Clean(strings.Map(narrow, spelled.Replace(field))); typed != field && len(typed) < len(field) {
		return Float(typed)
	}
	var d Decimals
	plain, err := d.Number(field, 1)
	if err != nil {
		return 0, 0, false
	}
	if d.comma > 0 {
		m = Comma
	} else if d.point > 0 {
		m = Point
	}
	x, _ = strconv.ParseFloat(plain, 32)
	return float32(x), m, true
}
