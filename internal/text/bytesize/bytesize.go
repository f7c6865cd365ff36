// Package bytesize formats numbers of bytes for people to read. gorun shows memory and messages in binary units, and
// files and downloads in decimal units.
package bytesize

import (
	"math"
	"strconv"
)

// A Precision says how a size is rounded.
type Precision int

const (
	// Coarse shows whole units below a gigabyte, and tenths from there: "600 MiB", "2.0 GiB".
	Coarse Precision = 0
	// ThreeDigits shows up to three significant digits: "95.4 MiB", "2 GiB".
	ThreeDigits Precision = 3
	// FourDigits shows up to four significant digits: "1.667 MiB", "2 GiB".
	FourDigits Precision = 4
)

type integer interface {
	~int | ~int64 | ~uint64
}

// Binary formats n bytes in powers of 1024, such as "64 KiB".
func Binary[N integer](n N, p Precision) string {
	return format(float64(n), p, 1024, []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"})
}

// Decimal formats n bytes in powers of 1000, such as "64 kB".
func Decimal[N integer](n N, p Precision) string {
	return format(float64(n), p, 1000, []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"})
}

func format(x float64, p Precision, base float64, units []string) string {
	const giga = 3 // index in units
	for unit := 0; ; unit++ {
		var text string
		switch {
		case p == Coarse && unit >= giga:
			text = strconv.FormatFloat(x, 'f', 1, 64)
		case p == Coarse || math.Abs(x) >= 999.5: // 'g' could use an exponent
			text = strconv.FormatFloat(x, 'f', 0, 64)
		default:
			text = strconv.FormatFloat(x, 'g', int(p), 64)
		}
		// Compare after rounding, so that 999,999 bytes are 1 MB and not 1000 kB.
		if math.Round(math.Abs(x)) < base || unit == len(units)-1 {
			return text + " " + units[unit]
		}
		x /= base
	}
}
